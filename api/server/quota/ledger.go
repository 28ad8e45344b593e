package quota

import (
	"sync"
	"time"
)

// name names a counter: of an application, of a service of it, of an operation (no
// application), of everything (neither).
type name struct{ application, part string }

// maxCounters bounds the counters of a node. Beyond it whoever is new counts as one.
const maxCounters = 50_000

// Ledger counts requests on one node, and knows what the other nodes counted: Told and
// Hear carry that between them. Make one with NewLedger.
type Ledger struct {
	now func() time.Time

	mu       sync.RWMutex
	counters map[name]*counter
	heard    map[string]telling // by node
	lost     map[name]lost
}

// NewLedger returns an empty one. now is the cluster's clock, so that all nodes are in the
// same interval.
func NewLedger(now func() time.Time) *Ledger {
	return &Ledger{now: now, counters: map[name]*counter{}, heard: map[string]telling{}, lost: map[name]lost{}}
}

// Kind is which limit refused.
type Kind uint8

// The kinds of limit.
const (
	// KindNone: none did.
	KindNone Kind = iota
	// KindQuota: an application has used up its quota.
	KindQuota
	// KindSpike: an application asks for too much at once.
	KindSpike
	// KindAll: all applications together do.
	KindAll
	// KindOperation: all applications together do of one operation.
	KindOperation
)

// Verdict is what a Ledger says of a request. It is a value, so that it costs nothing to
// make one for each.
type Verdict struct {
	// Refused is why the request is refused; KindNone when it is not.
	Refused Kind
	// After is when to come again, when it is refused.
	After time.Duration
	// Quota is the quota that has least left, zero when there is none: how much is left of
	// it, and when it begins anew.
	Quota     Rate
	Remaining int64
	Reset     time.Duration
}

// Ask is a request of an application.
type Ask struct {
	Application string
	Service     string
	// Operation is service/operation.
	Operation string
	// Own is what is said of this application alone; what it leaves open the cluster's
	// Limits say.
	Own Limit
	// Spike is the application's within the service, unless the Limits have one for that; 0 for any.
	Spike int
}

// Take counts a request and says whether it may go on. One that a later limit refuses
// has been counted by the ones before: spike arrest comes before quotas, so that what a
// spike brings is not paid for out of a quota.
func (l *Ledger) Take(limits *Limits, a Ask) (v Verdict) {
	// What the application's own limit leaves open is taken from the default.
	application := a.Own
	if application.Quota == (Rate{}) {
		application.Quota = limits.Application.Quota
	}
	if application.Spike == 0 {
		application.Spike = limits.Application.Spike
	}
	service := limits.Services[a.Service]
	if service.Spike == 0 {
		service.Spike = a.Spike
	}
	operation := limits.Operations[a.Operation]
	if limits.All.IsZero() && operation.IsZero() && application.IsZero() && service.IsZero() {
		return v
	}
	now := l.now()
	checks := [...]struct {
		limit        Limit
		name         name
		spike, quota Kind
	}{
		{limits.All, name{}, KindAll, KindAll},
		{operation, name{part: a.Operation}, KindOperation, KindOperation},
		{application, name{application: a.Application}, KindSpike, KindQuota},
		{service, name{a.Application, a.Service}, KindSpike, KindQuota},
	}
	for i := range checks {
		if c := &checks[i]; c.limit.Spike > 0 || c.limit.Quota.Requests > 0 {
			if v.take(l.counter(c.name), c.limit, c.spike, c.quota, now); v.Refused != KindNone {
				return v
			}
		}
	}
	return v
}

// take asks one counter.
func (v *Verdict) take(c *counter, limit Limit, spike, quota Kind, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ask(now)
	if limit.Spike > 0 {
		if wait, ok := c.takeSpike(limit.Spike, now); !ok {
			v.Refused, v.After = spike, wait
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
		v.Refused, v.After = quota, left.reset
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
	l.sum(n) // what the others told before there was a counter
	return l.make(n)
}

// make is counter for who holds the lock.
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
