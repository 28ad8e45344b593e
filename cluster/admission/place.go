package admission

import (
	"container/list"
	"context"
	"runtime"
	"sync/atomic"
	"time"
)

// Place is a write's permission to run.
type Place struct {
	queue   *Queue
	client  *client
	records int
	batched bool // admitted by Wait
	// element is in the client's waiting list until started is set, and then in the queue's held list. It is nil once
	// the place has been returned or lost.
	element *list.Element
	started time.Time
	order   uint64
	granted chan struct{} // nil unless the write had to wait
	chained bool          // granted while writes may give up their places
	distant bool          // counted in the queue's distant writes

	batch atomic.Pointer[Place] // set while the write counts among the parts of a batch
	parts atomic.Int32          // the batch's writes that have a place or wait for one
}

// precedes reports whether a waiting write should start before one of another client.
func (p *Place) precedes(other *Place) bool {
	own, others := float64(p.client.load.all)/p.client.weight, float64(other.client.load.all)/other.client.weight
	return own < others || own == others && p.order < other.order
}

func (p *Place) await(ctx context.Context) (*Place, error) {
	select {
	case <-p.granted:
		// Go runs a woken goroutine next. Across data centres each write wakes another when it gives up its place, and
		// that chain would overtake the reads.
		if p.chained {
			runtime.Gosched()
		}
		return p, nil
	case <-ctx.Done():
		p.Leave()
		return nil, context.Cause(ctx)
	}
}

// Waited reports whether the write had to wait.
func (p *Place) Waited() bool { return p.granted != nil }

// count adds the write to the records in progress, or removes it if sign is -1.
func (p *Place) count(sign int) {
	p.queue.load.add(p, sign)
	p.client.load.add(p, sign)
}

// Move charges a write in progress to another client, as when its sender has been authenticated. If that client has no
// room, Move changes nothing and returns false.
func (p *Place) Move(name string) bool {
	if p.client.name == name { // only Move changes the client, so this needs no lock
		return true
	}
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	from, to := p.client, q.client(name)
	p.count(-1)
	if to.load.all == 0 || q.hasRoom(p, to) {
		p.client = to
	}
	p.count(1)
	q.dropIfIdle(from)
	return p.client == to
}

// Leave returns the place. It must be called once, and does nothing for a nil place.
func (p *Place) Leave() {
	if p == nil {
		return
	}
	p.leaveBatch()
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if p.started.IsZero() {
		q.dequeue(p)
	} else {
		q.vacate(p)
		p.count(-1)
		q.limit.complete(p.records)
	}
	if p.distant {
		q.distant--
	}
	q.dropIfIdle(p.client)
	if q.waiting > 0 {
		q.serve(time.Now())
	}
}
