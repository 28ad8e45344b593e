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
	// trafficTimeout is how long a client retries a request.
	trafficTimeout = 5 * time.Second
	// trafficPause is the delay between retries.
	trafficPause = 25 * time.Millisecond
	// ReadyInterval is the interval between readiness probes, which imitate a load balancer.
	ReadyInterval = 100 * time.Millisecond
	// The number of clients of each kind.
	steadyReaders, steadyWriters, steadySearchers = 4, 2, 1
	// Creators is the number of clients that create patients concurrently.
	Creators = 8
)

// Traffic runs steady clients and collects their statistics by phase. Each request goes to a random ready node, and is
// retried for a limited time.
type Traffic struct {
	// Writers rename the patients in written. Searches use the other patients, which never change and so must always be
	// found. Readers use both.
	written, Searched []*Subject
	// Queries holds the search parameters of patients that were loaded from a file.
	Queries map[*Subject]url.Values
	names   *NameGenerator
	think   time.Duration
	seed    uint64
	working sync.WaitGroup

	mu     sync.Mutex
	ready  []*Node
	phases []*PhaseRecorder
}

// NewTraffic returns clients that pause for think between requests.
func NewTraffic(seed uint64, think time.Duration) *Traffic {
	return &Traffic{names: NewNameGenerator(seed), think: think, seed: seed}
}

// CreatePatients creates patients, half for writes and half for searches.
func (t *Traffic) CreatePatients(ctx context.Context, l *Lab, count int) error {
	through := NewWorkload(l, l.Config)
	through.Names = t.names
	people := make([]*Subject, count)
	making, ctx := errgroup.WithContext(ctx)
	for maker := range Creators {
		making.Go(func() error {
			w := through.NewWorker(maker)
			defer w.Close()
			for i := maker; i < count; i += Creators {
				s, ok := w.Create(ctx)
				if ctx.Err() != nil {
					return ctx.Err()
				}
				if !ok {
					return errors.New("faults: cannot create a patient")
				}
				people[i] = s
			}
			return nil
		})
	}
	if err := making.Wait(); err != nil {
		return err
	}
	t.written, t.Searched = people[:count/2], people[count/2:]
	return nil
}

// Start starts the first phase and the clients, which run until ctx is done.
func (t *Traffic) Start(ctx context.Context, first string, nodes []*Node) {
	t.phases = []*PhaseRecorder{NewPhaseRecorder(first)}
	for _, n := range nodes {
		t.AddNode(ctx, n)
	}
	count := 0
	start := func(clients int, operate func(*caller, context.Context)) {
		for own := range clients {
			c := &caller{Client: NewClient(RequestTimeout), traffic: t, own: own, unsure: map[*Subject]bool{}, rng: rand.New(rand.NewPCG(t.seed, 200+uint64(count)))}
			count++
			t.working.Go(func() {
				defer c.Close()
				for Sleep(ctx, c.traffic.think) == nil {
					operate(c, context.WithoutCancel(ctx))
				}
			})
		}
	}
	start(steadyReaders, (*caller).read)
	start(steadyWriters, (*caller).write)
	start(steadySearchers, (*caller).search)
}

// AddNode makes the clients use a node whenever it is ready.
func (t *Traffic) AddNode(ctx context.Context, n *Node) {
	t.set(n, n.Ready(ctx))
	t.working.Go(func() {
		for Sleep(ctx, ReadyInterval) == nil {
			t.set(n, n.Ready(ctx))
		}
	})
}

func (t *Traffic) set(n *Node, ready bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ready = slices.DeleteFunc(t.ready, func(other *Node) bool { return other == n })
	if ready {
		t.ready = append(t.ready, n)
	}
}

// randomReadyNode returns a random ready node, or nil.
func (t *Traffic) randomReadyNode(dice *rand.Rand) *Node {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ready) == 0 {
		return nil
	}
	return t.ready[dice.IntN(len(t.ready))]
}

// StartPhase starts a new phase and returns the statistics of the previous one. A request counts in the phase in which
// it started.
func (t *Traffic) StartPhase(name string) Phase {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.phases[len(t.phases)-1]
	last.End()
	t.phases = append(t.phases, NewPhaseRecorder(name))
	return last.Summary()
}

func (t *Traffic) phase() *PhaseRecorder {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.phases[len(t.phases)-1]
}

// Wait waits for the clients and returns all phases. Their context must be done.
func (t *Traffic) Wait() (seen []Phase) {
	t.working.Wait()
	t.phase().End()
	for _, p := range t.phases {
		seen = append(seen, p.Summary())
	}
	return seen
}

// caller is one client.
type caller struct {
	Client
	traffic *Traffic
	// own is the client's index among those of its kind. Writers use it to partition the patients.
	own int
	rng *rand.Rand
	// unsure marks the patients whose last write failed, so that the version must be read first.
	unsure map[*Subject]bool
}

func (c *caller) read(ctx context.Context) {
	people := c.traffic.written
	if c.rng.IntN(2) == 0 {
		people = c.traffic.Searched
	}
	s := people[c.rng.IntN(len(people))]
	known := s.Newest().Version
	c.call(ctx, KindRead, ReadRequest(s), func(a call.Response) string {
		if a.Version() < known {
			return "a read that goes back"
		}
		return ""
	})
}

func (c *caller) search(ctx context.Context) {
	s := c.traffic.Searched[c.rng.IntN(len(c.traffic.Searched))]
	r := SearchRequest(s, s.FirstValue)
	if query, other := c.traffic.Queries[s]; other {
		r = TraceRequest(query)
	}
	c.call(ctx, kindSearch, r, func(a call.Response) string {
		if _, found := call.FindResource(a.Body, s.Number); !found {
			return "a search that does not find"
		}
		return ""
	})
}

func (c *caller) write(ctx context.Context) {
	mine := (len(c.traffic.written) - c.own + steadyWriters - 1) / steadyWriters
	s := c.traffic.written[c.own+steadyWriters*c.rng.IntN(mine)]
	if c.unsure[s] {
		a, ok := c.call(ctx, KindRead, ReadRequest(s), func(call.Response) string { return "" })
		if !ok {
			return
		}
		s.Observe(State{Version: a.Version()})
	}
	expect := s.Newest().Version
	a, ok := c.call(ctx, kindWrite, WriteRequest(s, expect, c.traffic.names.Name()), func(a call.Response) string {
		if a.Version() != expect+1 {
			return "a write that makes a wrong version"
		}
		return ""
	})
	c.unsure[s] = !ok
	if ok {
		s.Observe(State{Version: a.Version()})
	}
}

// call retries a request at random ready nodes, and records the outcome. judge describes an incorrect response, or
// returns "".
func (c *caller) call(ctx context.Context, k kind, r call.Request, judge func(call.Response) string) (call.Response, bool) {
	now, began := c.traffic.phase(), time.Now()
	for {
		a, reason, again := c.try(ctx, r)
		if reason == "" {
			reason = judge(a)
		}
		if reason == "" {
			now.Record(k, time.Since(began))
			return a, true
		}
		if !again || time.Since(began) > trafficTimeout {
			now.Fail(k.String() + ": " + reason)
			return a, false
		}
		now.retry(k.String() + ": " + reason)
		_ = Sleep(ctx, trafficPause) // an operation's context is never cancelled
	}
}

// try makes one attempt. again reports whether a retry may succeed.
func (c *caller) try(ctx context.Context, r call.Request) (a call.Response, reason string, again bool) {
	n := c.traffic.randomReadyNode(c.rng)
	if n == nil {
		return a, "no node is ready", true
	}
	a, err := c.SendTo(ctx, n, r)
	switch {
	case err != nil:
		return a, fmt.Sprintf("at %s: %v", n.ID, WithoutAddress(err)), true
	case a.Status == http.StatusOK:
		return a, "", false
	}
	return a, fmt.Sprintf("at %s: status %d %s", n.ID, a.Status, a.Code()), !a.OutcomeKnown()
}

// WithoutAddress strips the addresses from a network error, so that equal errors are counted together.
func WithoutAddress(err error) error {
	var failed *net.OpError
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}
