package admission

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// MaxWait is how long a write may wait for a place in [Queue.Enter].
const MaxWait = 2 * time.Second

const (
	// A queue holds as many writes as the node completes in expectedWait, from minWaiting to maxWaiting. A write that
	// would not start in time is thus rejected on arrival, which costs much less than after a wait.
	expectedWait           = MaxWait * 3 / 4
	minWaiting, maxWaiting = 64, 8192
	// The node's rate is known only when writes have been waiting for burstTime. Until then, burstWaiting may wait.
	burstTime    = 2 * rateWindow
	burstWaiting = 1024
)

// ErrFull means that a write was rejected, because the queue was full or no place became free in time.
var ErrFull = errors.New("admission: too many writes are waiting")

// Config configures a [Queue]. Its functions are called with the queue's lock held.
type Config struct {
	// Places returns the number of writes that may be in progress while the cores are contended.
	Places func() int
	// Stall is the time after which a write in progress loses its place. Such a write is waiting for something other
	// than a core, such as an election or a slow client.
	Stall time.Duration
	// CoreWait returns how long goroutines have waited for a core since its last call. If it is nil, they never wait.
	CoreWait func() time.Duration
	// If set, RoundTrip returns the longest round trip to another data centre.
	RoundTrip func() time.Duration
	// If set, Weight returns a client's relative share. Values below 1 count as 1.
	Weight func(client string) float64
}

// Queue admits writes. Each client's writes start in order, and a free place goes to the client that holds the fewest
// for its weight. It has no goroutine, and is safe for concurrent use.
type Queue struct {
	config Config

	mu      sync.Mutex
	limit   limit
	held    list.List          // of *Place, oldest first
	clients map[string]*client // those that hold a place or wait for one
	queued  map[*client]bool   // those that wait
	weights float64            // the total weight of the clients that wait
	waiting int
	distant int    // proposed writes that have given up their places
	arrived uint64 // counts the writes that have had to wait
	ticking bool   // set while a call of tick is scheduled
	// backlogged is when a write last joined the queue while it was empty.
	backlogged time.Time
}

// client is an application or a node.
type client struct {
	name    string
	weight  float64
	held    int
	waiting list.List // of *Place, oldest first
}

// Place is a write's permission to run.
type Place struct {
	queue  *Queue
	client *client
	// element is in the client's waiting list until started is set, and then in the queue's held list. It is nil once
	// the place has been returned or lost.
	element *list.Element
	started time.Time
	order   uint64
	granted chan struct{} // nil unless the write had to wait
	distant bool          // counted in the queue's distant writes

	batch atomic.Pointer[Place] // set while the write counts among the parts of a batch
	parts atomic.Int32          // the batch's writes that have a place or wait for one
}

// New returns an empty queue.
func New(c Config) *Queue {
	return &Queue{
		config: c, limit: limit{places: maxLimit, adjusted: time.Now()},
		clients: map[string]*client{}, queued: map[*client]bool{},
	}
}

// Enter waits for a place. It returns ErrFull at once if the client has used up its share of the queue, and otherwise
// after MaxWait or half of the time that ctx has left. A write that starts therefore has time to finish.
func (q *Queue) Enter(ctx context.Context, client string) (*Place, error) {
	p := q.join(client, true)
	if p == nil {
		return nil, ErrFull
	}
	if !p.Waited() {
		return p, nil
	}
	patience := MaxWait
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, patience, ErrFull)
	defer cancel()
	return p.await(ctx)
}

// Wait waits for a place until ctx ends. It is for callers that bound their own waiting writes, as a stream does.
func (q *Queue) Wait(ctx context.Context, client string) (*Place, error) {
	p := q.join(client, false)
	p.joinBatch(placeOf(ctx))
	if !p.Waited() {
		return p, nil
	}
	return p.await(ctx)
}

// Full reports whether Enter would reject a client's write at once.
func (q *Queue) Full(client string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.full(q.clients[client])
}

// Waiting returns the number of writes that wait for a place.
func (q *Queue) Waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting
}

// full reports whether a client, which is nil if it is idle, has used up its share of the queue. A newcomer gets its
// share although the others have filled the queue, but only up to twice what they may have filled it with.
func (q *Queue) full(c *client) bool {
	capacity := q.capacity()
	most := 2 * max(capacity, burstWaiting)
	if float64(q.waiting) >= most && (c != nil && c.waiting.Len() > 0 || len(q.queued) >= maxWaiting) {
		return true
	}
	return c != nil && c.waiting.Len() > 0 && float64(c.waiting.Len()) >= capacity*c.weight/q.weights
}

// capacity returns the number of writes that may wait.
func (q *Queue) capacity() float64 {
	least := float64(minWaiting)
	if time.Since(q.backlogged) < burstTime {
		least = burstWaiting
	}
	return min(max(least, q.limit.perSecond*expectedWait.Seconds()), maxWaiting)
}

// join starts or queues a write. It returns nil if bounded is set and the queue is full.
func (q *Queue) join(name string, bounded bool) *Place {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.adjust(now)
	c := q.clients[name]
	if bounded && q.full(c) {
		return nil
	}
	if c == nil {
		c = &client{name: name}
		q.clients[name] = c
	}
	p := &Place{queue: q, client: c}
	if q.waiting == 0 && q.held.Len() < q.limit.places {
		q.start(p, now)
	} else {
		q.enqueue(p, now)
	}
	return p
}

func (q *Queue) start(p *Place, now time.Time) {
	p.started = now
	p.element = q.held.PushBack(p)
	p.client.held++
}

func (q *Queue) enqueue(p *Place, now time.Time) {
	if q.waiting == 0 {
		q.backlogged = now
	}
	c := p.client
	if !q.queued[c] {
		c.weight = 1
		if q.config.Weight != nil {
			c.weight = max(1, q.config.Weight(c.name))
		}
		q.queued[c] = true
		q.weights += c.weight
	}
	q.arrived++
	p.order = q.arrived
	p.granted = make(chan struct{})
	p.element = c.waiting.PushBack(p)
	q.waiting++
	if !q.ticking {
		q.ticking = true
		time.AfterFunc(interval, q.tick)
	}
}

func (q *Queue) dequeue(p *Place) {
	c := p.client
	c.waiting.Remove(p.element)
	q.waiting--
	if c.waiting.Len() == 0 {
		delete(q.queued, c)
		q.weights -= c.weight
	}
}

// remove takes a write out of the queue, whether it has started or not.
func (q *Queue) remove(p *Place) {
	c := p.client
	if p.started.IsZero() {
		q.dequeue(p)
	} else {
		q.held.Remove(p.element)
		c.held--
	}
	p.element = nil
	if c.held == 0 && c.waiting.Len() == 0 {
		delete(q.clients, c.name)
	}
}

// tick adjusts the limit while writes wait, because there may be no arrivals or departures to do so.
func (q *Queue) tick() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.adjust(time.Now())
	q.ticking = q.waiting > 0
	if q.ticking {
		time.AfterFunc(interval, q.tick)
	}
}

// adjust frees the places of stalled writes and adjusts the limit, if that is due.
func (q *Queue) adjust(now time.Time) {
	if !q.limit.due(now) {
		return
	}
	for q.held.Len() > 0 {
		oldest := q.held.Front().Value.(*Place)
		if now.Sub(oldest.started) < q.config.Stall {
			break
		}
		q.remove(oldest)
	}
	q.limit.adjust(&q.config, now, q.held.Len())
	q.serve(now)
}

// serve starts waiting writes until the places are taken.
func (q *Queue) serve(now time.Time) {
	for q.waiting > 0 && q.held.Len() < q.limit.places {
		var next *Place
		for c := range q.queued {
			first := c.waiting.Front().Value.(*Place)
			if next == nil || first.precedes(next) {
				next = first
			}
		}
		q.dequeue(next)
		q.start(next, now)
		close(next.granted)
	}
}

// precedes reports whether a waiting write should start before one of another client.
func (p *Place) precedes(other *Place) bool {
	own, others := float64(p.client.held)/p.client.weight, float64(other.client.held)/other.client.weight
	return own < others || own == others && p.order < other.order
}

func (p *Place) await(ctx context.Context) (*Place, error) {
	select {
	case <-p.granted:
		return p, nil
	case <-ctx.Done():
		p.Leave()
		return nil, context.Cause(ctx)
	}
}

// Waited reports whether the write had to wait.
func (p *Place) Waited() bool { return p.granted != nil }

// Leave returns the place. It must be called once, and does nothing for a nil place.
func (p *Place) Leave() {
	if p == nil {
		return
	}
	p.leaveBatch()
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if !p.started.IsZero() {
		q.limit.completed++
	}
	if p.distant {
		q.distant--
	}
	if p.element != nil {
		q.remove(p)
	}
	if q.waiting > 0 {
		q.serve(time.Now())
	}
}
