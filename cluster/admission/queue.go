package admission

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

// MaxWait is how long a write may wait for a place in [Queue.Enter].
const MaxWait = 2 * time.Second

const (
	// A queue holds as many writes as the node completes in expectedWait, but at least minWaiting. A write that
	// would not start in time is thus rejected on arrival, which costs much less than after a wait.
	expectedWait = MaxWait * 3 / 4
	minWaiting   = 64
	// The node's rate is known only when writes have been waiting for burstTime. Until then, burstWaiting may wait.
	burstTime    = 2 * rateWindow
	burstWaiting = 1024
	// defaultSize is the default of Config.Size, and waitingFactor how many times as many writes may wait.
	defaultSize   = 4096
	waitingFactor = 2
)

// ErrFull means that a write was rejected, because the queue was full or no place became free in time.
var ErrFull = errors.New("admission: too many writes are waiting")

// Config configures a [Queue]. Its functions are called with the queue's lock held.
type Config struct {
	// Places returns the number of cheap writes that may run while the cores are contended.
	Places func() int
	// If set, Size limits the records in progress, whether or not their writes have a place. It bounds their memory.
	Size int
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

// Queue admits writes. Each client's writes start in order, and a free place goes to the client with the fewest
// records in progress for its weight. It has no goroutine, and is safe for concurrent use.
type Queue struct {
	config Config

	mu      sync.Mutex
	limit   limit
	held    list.List          // of *Place, oldest first
	clients map[string]*client // those with writes that wait or are in progress
	queued  map[*client]bool   // those that wait
	weights float64            // the total weight of the clients that wait
	waiting int
	load    load   // of all clients
	distant int    // writes that have given up their places
	arrived uint64 // counts the writes that have had to wait
	ticking bool   // set while a call of tick is scheduled
	// backlogged is when a write last joined the queue while it was empty.
	backlogged time.Time
}

// client is an application or a node.
type client struct {
	name    string
	weight  float64
	load    load
	waiting list.List // of *Place, oldest first
}

// load counts the records in progress, from the start of their writes until Leave.
type load struct{ all, batched int }

// add counts a write's records, or removes them if sign is -1.
func (l *load) add(p *Place, sign int) {
	l.all += sign * p.records
	if p.batched {
		l.batched += sign * p.records
	}
}

// New returns an empty queue.
func New(c Config) *Queue {
	c.Size = cmp.Or(c.Size, defaultSize)
	return &Queue{
		config: c, limit: limit{places: maxLimit, adjusted: time.Now()},
		clients: map[string]*client{}, queued: map[*client]bool{},
	}
}

// Enter waits for a place. It returns ErrFull at once if the client has used up its share of the queue, and otherwise
// after MaxWait or half of the time that ctx has left. A write that starts therefore has time to finish.
func (q *Queue) Enter(ctx context.Context, client string) (*Place, error) {
	p := &Place{queue: q, records: 1}
	if !q.join(p, client) {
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
// One place serves a group of records that one goroutine writes.
func (q *Queue) Wait(ctx context.Context, client string, records int) (*Place, error) {
	p := &Place{queue: q, records: records, batched: true}
	q.join(p, client)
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
	maxWaiting := waitingFactor * q.config.Size
	most := 2 * max(capacity, float64(min(burstWaiting, maxWaiting)))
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
	return min(max(least, q.limit.rate()*expectedWait.Seconds()), float64(waitingFactor*q.config.Size))
}

// join starts or queues a write. It returns false if the queue is full and the write is not batched.
func (q *Queue) join(p *Place, name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	q.adjust(now)
	if !p.batched && q.full(q.clients[name]) {
		return false
	}
	c := q.client(name)
	p.client = c
	// If a place is free, the other clients' waiting writes have no room.
	if c.waiting.Len() == 0 && q.held.Len() < q.limit.places && q.hasRoom(p, c) {
		q.start(p, now)
	} else {
		q.enqueue(p, now)
	}
	return true
}

// client returns the named client, and adds it if it is idle.
func (q *Queue) client(name string) *client {
	c := q.clients[name]
	if c == nil {
		c = &client{name: name}
		q.clients[name] = c
	}
	return c
}

func (q *Queue) dropIfIdle(c *client) {
	if c.load.all == 0 && c.waiting.Len() == 0 {
		delete(q.clients, c.name)
	}
}

// hasRoom reports whether the records in progress allow a client another write. A group may exceed the limits.
func (q *Queue) hasRoom(p *Place, c *client) bool {
	return fits(q.load.all, c.load.all, q.config.Size) &&
		(!p.batched || fits(q.load.batched, c.load.batched, q.limit.batched()))
}

// fits reports whether a client that has own of total may take more. The last eighth of the limit is for clients that
// have less than an eighth, so that one client's stalled writes cannot keep out the others.
func fits(total, own, limit int) bool {
	reserve := limit / 8
	return total < limit-reserve || total < limit && own < reserve
}

func (q *Queue) start(p *Place, now time.Time) {
	p.started = now
	p.element = q.held.PushBack(p)
	p.count(1)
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

// vacate frees the place of a write in progress, if it still has one.
func (q *Queue) vacate(p *Place) {
	if p.element != nil {
		q.held.Remove(p.element)
		p.element = nil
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
		q.vacate(oldest)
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
			if q.hasRoom(first, c) && (next == nil || first.precedes(next)) {
				next = first
			}
		}
		if next == nil {
			return
		}
		q.dequeue(next)
		q.start(next, now)
		next.chained = q.limit.distant() > 0
		close(next.granted)
	}
}
