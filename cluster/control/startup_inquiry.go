package control

import (
	"context"
	"sync"
	"time"

	"vertebra/consensus/pacing"
)

// laggardTimeout is how long an inquiry waits for the other peers if one has responded. It is no longer than raft waits
// before its first election, so a peer that has no power delays no start.
const laggardTimeout = 500 * time.Millisecond

// inquiry is a starting node's first contact with the peers that its directory remembers.
//
// The node opens its replicas after the first response, but completes no handshake until the inquiry has ended. A reverted
// node therefore cannot work with a peer that is no witness while a witness's response is still on its way.
type inquiry struct {
	// responded is closed at the first response or when the inquiry ends, and ended when it ends.
	responded, ended chan struct{}
	respond, end     func()

	mu      sync.Mutex
	pending map[string]bool
}

func newInquiry(addresses map[string]string) *inquiry {
	q := &inquiry{responded: make(chan struct{}), ended: make(chan struct{}), pending: map[string]bool{}}
	q.respond = sync.OnceFunc(func() { close(q.responded) })
	q.end = sync.OnceFunc(func() {
		q.respond()
		close(q.ended)
	})
	for server := range addresses {
		q.pending[server] = true
	}
	if len(q.pending) == 0 {
		q.end()
	}
	return q
}

// settle records that a server has responded, or cannot be reached.
func (q *inquiry) settle(server string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.pending, server)
	if len(q.pending) == 0 {
		q.end()
	}
}

// await records a server's response, and waits for the end of the inquiry.
func (q *inquiry) await(server string) {
	q.respond()
	q.settle(server)
	<-q.ended
}

// inquire starts the inquiry, and returns at its first response or its end.
func (w *witness) inquire(ctx context.Context) {
	q, clock := w.inquiry, w.host.Clock.Base
	began := clock.Now()
	w.host.Background.Run(func() { w.askPeers(w.host.Background.Ctx, q.settle) })
	select {
	case <-q.responded:
	case <-clock.After(witnessTimeout):
		q.end()
	case <-ctx.Done():
		q.end()
	}
	isRunning := w.host.Background.Run(func() {
		defer q.end()
		pacing.SleepOn(w.host.Background.Ctx, clock, laggardTimeout-clock.Now().Sub(began))
	})
	if !isRunning {
		q.end()
	}
}
