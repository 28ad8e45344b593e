package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
)

const (
	// trafficPatience is how long a client retries a request.
	trafficPatience = 5 * time.Second
	// trafficPause is the delay between retries.
	trafficPause = 25 * time.Millisecond
	// readyEvery is the interval between readiness probes, which imitate a load balancer.
	readyEvery = 100 * time.Millisecond
	// The number of clients of each kind.
	steadyReaders, steadyWriters, steadySearchers = 4, 2, 1
	// creators is the number of clients that create patients concurrently.
	creators = 8
)

// traffic runs steady clients and collects their statistics by phase. Each request goes to a random ready node, and is
// retried for a limited time.
type traffic struct {
	// Writers rename the patients in written. Searches use the other patients, which never change and so must always be
	// found. Readers use both.
	written, sought []*subject
	// queries holds the search parameters of patients that were loaded from a file.
	queries map[*subject]url.Values
	coiner  *coiner
	think   time.Duration
	seed    uint64
	working sync.WaitGroup

	mu     sync.Mutex
	ready  []*node
	phases []*phase
}

func newTraffic(seed uint64, think time.Duration) *traffic {
	return &traffic{coiner: newCoiner(seed), think: think, seed: seed}
}

// makePeople creates patients, half for writes and half for searches.
func (t *traffic) makePeople(ctx context.Context, l *lab, count int) error {
	through := newLoad(l, l.config)
	through.coiner = t.coiner
	people := make([]*subject, count)
	making, ctx := errgroup.WithContext(ctx)
	for maker := range creators {
		making.Go(func() error {
			w := through.newWorker(maker)
			defer w.Close()
			for i := maker; i < count; i += creators {
				s, ok := w.create(ctx)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if !ok {
					return errors.New("faults: somebody cannot be created")
				}
				people[i] = s
			}
			return nil
		})
	}
	if err := making.Wait(); err != nil {
		return err
	}
	t.written, t.sought = people[:count/2], people[count/2:]
	return nil
}

// begin starts the first phase and the clients, which run until ctx is done.
func (t *traffic) begin(ctx context.Context, first string, nodes []*node) {
	t.phases = []*phase{newPhase(first)}
	for _, n := range nodes {
		t.reach(ctx, n)
	}
	count := 0
	start := func(clients int, operate func(*caller, context.Context)) {
		for own := range clients {
			c := &caller{client: newClient(callPatience), traffic: t, own: own, unsure: map[*subject]bool{}, dice: rand.New(rand.NewPCG(t.seed, 200+uint64(count)))}
			count++
			t.working.Go(func() {
				defer c.Close()
				for wait(ctx, c.traffic.think) == nil {
					operate(c, context.WithoutCancel(ctx))
				}
			})
		}
	}
	start(steadyReaders, (*caller).read)
	start(steadyWriters, (*caller).write)
	start(steadySearchers, (*caller).search)
}

// reach makes the clients use a node whenever it is ready.
func (t *traffic) reach(ctx context.Context, n *node) {
	t.set(n, n.ready(ctx))
	t.working.Go(func() {
		for wait(ctx, readyEvery) == nil {
			t.set(n, n.ready(ctx))
		}
	})
}

func (t *traffic) set(n *node, ready bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ready = slices.DeleteFunc(t.ready, func(other *node) bool { return other == n })
	if ready {
		t.ready = append(t.ready, n)
	}
}

// anyone returns a random ready node, or nil.
func (t *traffic) anyone(dice *rand.Rand) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ready) == 0 {
		return nil
	}
	return t.ready[dice.IntN(len(t.ready))]
}

// enter starts a new phase and returns the statistics of the previous one. A request counts in the phase in which it
// started.
func (t *traffic) enter(name string) Phase {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.phases[len(t.phases)-1]
	last.end()
	t.phases = append(t.phases, newPhase(name))
	return last.seen()
}

func (t *traffic) phase() *phase {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phases[len(t.phases)-1]
}

// end waits for the clients and returns all phases. Their context must be done.
func (t *traffic) end() (seen []Phase) {
	t.working.Wait()
	t.phase().end()
	for _, p := range t.phases {
		seen = append(seen, p.seen())
	}
	return seen
}

// caller is one client.
type caller struct {
	client
	traffic *traffic
	// own is the client's index among those of its kind. Writers use it to partition the patients.
	own  int
	dice *rand.Rand
	// unsure marks the patients whose last write failed, so that the version must be read first.
	unsure map[*subject]bool
}

func (c *caller) read(ctx context.Context) {
	people := c.traffic.written
	if c.dice.IntN(2) == 0 {
		people = c.traffic.sought
	}
	s := people[c.dice.IntN(len(people))]
	known := s.newest().version
	c.call(ctx, kindRead, readRequest(s), func(a call.Answer) string {
		if a.Version() < known {
			return "a read that goes back"
		}
		return ""
	})
}

func (c *caller) search(ctx context.Context) {
	s := c.traffic.sought[c.dice.IntN(len(c.traffic.sought))]
	r := searchRequest(s, s.first)
	if query, other := c.traffic.queries[s]; other {
		r = traceRequest(query)
	}
	c.call(ctx, kindSearch, r, func(a call.Answer) string {
		if _, found := call.Found(a.Body, s.number); !found {
			return "a search that does not find"
		}
		return ""
	})
}

func (c *caller) write(ctx context.Context) {
	mine := (len(c.traffic.written) - c.own + steadyWriters - 1) / steadyWriters
	s := c.traffic.written[c.own+steadyWriters*c.dice.IntN(mine)]
	if c.unsure[s] {
		a, ok := c.call(ctx, kindRead, readRequest(s), func(call.Answer) string { return "" })
		if !ok {
			return
		}
		s.learn(knowledge{version: a.Version()})
	}
	expect := s.newest().version
	a, ok := c.call(ctx, kindWrite, writeRequest(s, expect, c.traffic.coiner.name()), func(a call.Answer) string {
		if a.Version() != expect+1 {
			return "a write that makes a wrong version"
		}
		return ""
	})
	c.unsure[s] = !ok
	if ok {
		s.learn(knowledge{version: a.Version()})
	}
}

// call retries a request at random ready nodes, and records the outcome. judge describes an incorrect response, or
// returns "".
func (c *caller) call(ctx context.Context, k kind, r call.Request, judge func(call.Answer) string) (call.Answer, bool) {
	now, began := c.traffic.phase(), time.Now()
	for {
		a, reason, again := c.try(ctx, r)
		if reason == "" {
			reason = judge(a)
		}
		if reason == "" {
			now.took(k, time.Since(began))
			return a, true
		}
		if !again || time.Since(began) > trafficPatience {
			now.fail(k.String() + ": " + reason)
			return a, false
		}
		now.retry(k.String() + ": " + reason)
		_ = wait(ctx, trafficPause) // an operation's context is never cancelled
	}
}

// try makes one attempt. again reports whether a retry may succeed.
func (c *caller) try(ctx context.Context, r call.Request) (a call.Answer, reason string, again bool) {
	n := c.traffic.anyone(c.dice)
	if n == nil {
		return a, "no node is ready", true
	}
	a, err := c.send(ctx, n, r)
	switch {
	case err != nil:
		return a, fmt.Sprintf("at %s: %v", n.id, withoutAddress(err)), true
	case a.Status == http.StatusOK:
		return a, "", false
	}
	return a, fmt.Sprintf("at %s: status %d %s", n.id, a.Status, a.Code()), !a.Settled()
}

// withoutAddress strips the addresses from a network error, so that equal errors are counted together.
func withoutAddress(err error) error {
	var failed *net.OpError
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}
