package quota

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// name identifies a counter. With an application, part is a service or empty. Without one, part is an operation, or
// empty for the global counter.
type name struct{ application, part string }

// maxCounters limits a node's counters. Beyond it, new names share one overflow counter.
const maxCounters = 50_000

// Ledger counts a node's requests and tracks the counts of other nodes, which [Ledger.Report] and [Ledger.Merge] exchange.
// Create one with NewLedger. It is safe for concurrent use.
type Ledger struct {
	now       func() time.Time
	suspended atomic.Bool

	mu       sync.RWMutex
	counters map[name]*counter
	reports  map[string]peerReport // by node
	lost     map[name]lostCounts
}

// NewLedger returns an empty ledger. now must be the cluster's clock, so that all nodes agree on the window.
func NewLedger(now func() time.Time) *Ledger {
	return &Ledger{now: now, counters: map[name]*counter{}, reports: map[string]peerReport{}, lost: map[name]lostCounts{}}
}

// Suspend forgets all counts, and admits every request until resume is called. A sandbox suspends the ledgers of all
// its nodes together, because peers would restore the counts of a single one.
func (l *Ledger) Suspend() (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.suspended.Store(true)
	clear(l.counters)
	clear(l.reports)
	clear(l.lost)
	return func() { l.suspended.Store(false) }
}

// Kind identifies the limit that rejected a request.
type Kind uint8

// The kinds of limit.
const (
	// KindNone means that the request was admitted.
	KindNone Kind = iota
	// KindQuota is an application's quota.
	KindQuota
	// KindSpike is an application's spike limit.
	KindSpike
	// KindAll is the limit on all requests.
	KindAll
	// KindOperation is the limit on one operation, across all applications.
	KindOperation
)

// Verdict is the result of a rate limit check.
type Verdict struct {
	// Exceeded is the limit that was exceeded, or KindNone.
	Exceeded Kind `json:"Refused"`
	// RetryAfter is the retry delay for a rejected request.
	RetryAfter time.Duration `json:"After"`
	// Quota is the applicable quota with the fewest requests left, or zero if there is none. Remaining is that number,
	// and Reset the time until its next window.
	Quota     Rate
	Remaining int64
	Reset     time.Duration
	// spike is the spike limit that was exceeded, or 0.
	spike int
}

// Request describes a request to be checked.
type Request struct {
	Application string
	Service     string
	// Operation is service/operation.
	Operation string
	// Own is the application's own limit. Zero fields default to Limits.Application.
	Own Limit
	// Spike is the service's default spike limit per application, which Limits.Services overrides. Zero means
	// unlimited.
	Spike int
}

// Counterpart is a further operation against which a request counts. Its fields are as in Request.
type Counterpart struct {
	Service, Operation string
	Spike              int
}

// Take counts a request and decides whether to admit it. It checks the global, operation, application and service
// limits in that order, and a rejection does not refund the earlier ones. Within each, the spike limit comes first, so
// a rejected burst does not consume that quota.
//
// The request also counts against the operations and services of its counterparts, but only once against any limit.
func (l *Ledger) Take(limits *Limits, a Request, counterparts ...Counterpart) (v Verdict) {
	var now time.Time // the clock is read only if a limit applies
	charge := func(limit Limit, n name, spike, quota Kind) {
		if limit.IsZero() || v.Exceeded != KindNone || l.suspended.Load() {
			return
		}
		if now.IsZero() {
			now = l.now()
		}
		v.take(l.counter(n), limit, spike, quota, now)
	}
	chargeOperation := func(operation string) {
		charge(limits.Operations[operation], name{part: operation}, KindOperation, KindOperation)
	}
	chargeService := func(service string, defaultSpike int) {
		limit := limits.Services[service]
		limit.Spike = cmp.Or(limit.Spike, defaultSpike)
		charge(limit, name{a.Application, service}, KindSpike, KindQuota)
	}

	charge(limits.All, name{}, KindAll, KindAll)
	chargeOperation(a.Operation)
	for i, c := range counterparts {
		if !slices.ContainsFunc(counterparts[:i], func(other Counterpart) bool { return other.Operation == c.Operation }) {
			chargeOperation(c.Operation)
		}
	}
	own := Limit{cmp.Or(a.Own.Quota, limits.Application.Quota), cmp.Or(a.Own.Spike, limits.Application.Spike)}
	charge(own, name{application: a.Application}, KindSpike, KindQuota)
	chargeService(a.Service, a.Spike)
	for i, c := range counterparts {
		if !slices.ContainsFunc(counterparts[:i], func(other Counterpart) bool { return other.Service == c.Service }) {
			chargeService(c.Service, c.Spike)
		}
	}
	return v
}

// take charges one counter and updates v.
func (v *Verdict) take(c *counter, limit Limit, spike, quota Kind, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.countAttempt(now)
	if limit.Spike > 0 {
		if wait, ok := c.takeSpike(limit.Spike, now); !ok {
			v.Exceeded, v.RetryAfter, v.spike = spike, wait, limit.Spike
			return
		}
	}
	if limit.Quota.Requests == 0 {
		return
	}
	left, ok := c.takeQuota(limit.Quota, now)
	if v.Quota.Requests == 0 || left.left < v.Remaining || !ok {
		v.Quota, v.Remaining, v.Reset = left.rate, left.left, left.reset
	}
	if !ok {
		v.Exceeded, v.RetryAfter = quota, left.reset
	}
}

// counter returns the counter of a name.
func (l *Ledger) counter(n name) *counter {
	l.mu.RLock()
	c := l.counters[n]
	l.mu.RUnlock()
	if c != nil {
		return c
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sum(n) // include remote counts received before the counter existed
	return l.make(n)
}

// make returns the counter for n, creating it if needed. l.mu must be held.
func (l *Ledger) make(n name) *counter {
	if c := l.counters[n]; c != nil {
		return c
	}
	if len(l.counters) >= maxCounters {
		n = name{application: "\x00 everybody else"}
		if c := l.counters[n]; c != nil {
			return c
		}
	}
	c := &counter{}
	l.counters[n] = c
	return c
}
