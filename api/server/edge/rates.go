package edge

import (
	"cmp"
	"context"
	"encoding/json"
	"hash/maphash"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/quota"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// rates is who may call how often, as this node knows it: the limits are in the control
// group, and what was counted is in the ledger.
type rates struct {
	edge   *Edge
	ledger *quota.Ledger // nil: nobody is limited
	// named returns what people call an application, "" for one without a name.
	named  func(ctx context.Context, application string) (string, error)
	limits atomic.Pointer[dated[quota.Limits]]
	// declared are the spikes that services allow an application where operators say nothing.
	declared map[string]int

	mu   sync.RWMutex
	owns map[string]*dated[ownRate]
}

// ownRate is what is said of one application alone.
type ownRate struct {
	quota.Own
	// name is the application's, for people.
	name string
}

// dated is a value that is read again when it is old, by the first who sees that.
type dated[T any] struct {
	value T
	read  time.Time
	again atomic.Bool
}

// The rhythm and the bounds of what a node remembers of limits.
const (
	// ratesAge is how long it is remembered. Then it is read as the node has it, which follows
	// the control group: to ask others would hold up reads that need nobody, when they cannot be
	// reached.
	ratesAge = time.Second
	// maxOwns bounds the applications that are remembered: beyond it all are read again.
	maxOwns = 50_000
)

// old reports, to one caller at a time, that the value is to be read again.
func (d *dated[T]) old(now time.Time) bool {
	return now.Sub(d.read) > ratesAge && d.again.CompareAndSwap(false, true)
}

// take counts a call, sets the headers that say what is left, and returns a
// *quota.Refusal when the call is one too many.
func (r *rates) take(ctx context.Context, x *Exchange, op operation, application string) error {
	if r.ledger == nil {
		return nil
	}
	now := time.Now()
	limits := r.limits.Load()
	if limits.old(now) {
		// While the cluster's limits cannot be read the old ones hold.
		read := &dated[quota.Limits]{read: now}
		if r.read(ctx, asHere, limitsKey, &read.value) != nil {
			read.value = r.limits.Load().value
		}
		r.limits.Store(read)
		limits = read
	}
	own := r.own(ctx, application, now)
	v := r.ledger.Take(&limits.value, quota.Ask{Application: application, Service: op.service, Operation: op.path(), Own: own.value.Limit, Spike: r.declared[op.service]})
	if v.Quota.Requests > 0 {
		x.answer(headerRateLimit, strconv.Itoa(v.Quota.Requests))
		x.answer(headerRateRemaining, strconv.FormatInt(v.Remaining, 10))
		x.answer(headerRateReset, ageSeconds(v.Reset))
	}
	if v.Refused == quota.KindNone {
		return nil
	}
	r.edge.metrics.limited.WithLabelValues(v.Refused.String()).Inc()
	return &quota.Refusal{Verdict: v, Name: own.value.name, Create: op.name == "CreatePatient"}
}

// The headers that say what is left of a quota, as the field has them.
const (
	headerRateLimit     = "Ratelimit-Limit"
	headerRateRemaining = "Ratelimit-Remaining"
	headerRateReset     = "Ratelimit-Reset"
)

// weight is how much of a full node an application has beside others.
func (r *rates) weight(application string) float64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if own := r.owns[application]; own != nil {
		return float64(own.value.Weight)
	}
	return 1
}

// own is what is said of an application alone.
func (r *rates) own(ctx context.Context, application string, now time.Time) *dated[ownRate] {
	r.mu.RLock()
	own := r.owns[application]
	r.mu.RUnlock()
	if own != nil && !own.old(now) {
		return own
	}
	read := &dated[ownRate]{read: now}
	read.value.name = application
	if err := r.readOwn(ctx, application, &read.value); err != nil && own != nil {
		read.value = own.value
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.owns) >= maxOwns {
		r.owns = map[string]*dated[ownRate]{}
	}
	r.owns[application] = read
	return read
}

func (r *rates) readOwn(ctx context.Context, application string, into *ownRate) error {
	if len(application) > access.MaxAPIKeyBytes {
		return nil
	}
	if err := r.read(ctx, asHere, ownLimitKey(application), &into.Own); err != nil || into.Limit.IsZero() {
		return err // who has no limit of their own needs no name yet: the next second reads it
	}
	name, err := r.named(ctx, application)
	into.name = cmp.Or(name, into.name)
	return err
}

// asHere is what the node at hand has, however old.
var asHere = cluster.Freshness{Level: cluster.Positioned}

// read reads one record of limits; none leaves the value as it is.
func (r *rates) read(ctx context.Context, f cluster.Freshness, key record.Key, into any) error {
	return backend.Look(ctx, r.edge.cluster, key.Subject, f, func(v View) error {
		rec, found, err := v.Get(key)
		if err != nil || !found {
			return err
		}
		return json.Unmarshal(rec.Body, into)
	})
}

// limitsKey names the record of the cluster's limits, ownLimitKey that of an application's own.
var limitsKey = record.Key{Subject: record.ControlPrefix + "limits", Table: record.RateLimits}

func ownLimitKey(application string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "limits/" + application), Table: record.RateLimits}
}

// path is how limits name the operation.
func (o operation) path() string { return o.service + "/" + o.name }

// place is a call's place in the gate, and whose it is.
type place struct {
	edge  *Edge
	class class
	flow  *flow
}

// enter takes a place for a call of whoever used the same credentials before: who calls
// is found out inside, and a crowd of strangers must not keep out those who are known.
func (e *Edge) enter(c class, x *Exchange) (place, error) {
	e.scheduler.NoteRequest()
	f, err := e.gate.enter(c, e.known.application(x))
	if err != nil {
		e.metrics.shed.WithLabelValues(c.String()).Inc()
	}
	return place{e, c, f}, err
}

func (p *place) leave() { p.edge.gate.leave(p.class, p.flow) }

// identified is told who calls: the place counts for them, and so does the call.
func (p *place) identified(ctx context.Context, x *Exchange, op operation, application string) (err error) {
	if p.flow, err = p.edge.gate.move(p.class, p.flow, application); err != nil {
		p.edge.metrics.shed.WithLabelValues(p.class.String()).Inc()
		return err
	}
	return p.edge.rates.take(ctx, x, op, application)
}

// known remembers which applications credentials were of when they were last used. It is
// only for whose share of the gate a call waits: nobody is let in by it. The zero value
// is not to be used: see newKnown.
type known struct {
	seed maphash.Seed
	mu   sync.RWMutex
	// Two halves: when the younger is full the older is dropped, so that what is used stays.
	younger, older map[uint64]holder
}

// holder is whose credentials are, and when they end as access.Caller has it.
type holder struct {
	application string
	ends        time.Time
}

// maxKnown bounds the credentials that are remembered: about 6 MB.
const maxKnown = 50_000

func newKnown() *known {
	return &known{seed: maphash.MakeSeed(), younger: map[uint64]holder{}}
}

// sum stands for the credentials of a request: the token, or behind a gateway the
// application that it names.
func (k *known) sum(sent carrier) (sum uint64, ok bool) {
	value, _ := lookIn(sent, headerAuthorization)
	if value == "" {
		value, _ = lookIn(sent, headerApplication)
	}
	return maphash.String(k.seed, value), value != ""
}

const (
	headerAuthorization = "Authorization"
	headerApplication   = "Nhsd-Application-Id"
)

// application is whose the credentials of a request were; "" for nobody's.
func (k *known) application(sent carrier) string { return k.holder(sent).application }

// good is whose the credentials of a request are, when they have not ended; else "".
func (k *known) good(sent carrier, now time.Time) string {
	h := k.holder(sent)
	if !h.ends.IsZero() && !h.ends.After(now) {
		return ""
	}
	return h.application
}

func (k *known) holder(sent carrier) holder {
	sum, ok := k.sum(sent)
	if !ok {
		return holder{}
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	if h, ok := k.younger[sum]; ok {
		return h
	}
	return k.older[sum]
}

// saw notes whose the credentials of a request are.
func (k *known) saw(sent carrier, caller *access.Caller) {
	sum, ok := k.sum(sent)
	if !ok || caller.Application == "" {
		return
	}
	k.mu.RLock()
	have := k.younger[sum]
	k.mu.RUnlock()
	if have.application == caller.Application {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.younger) >= maxKnown/2 {
		k.younger, k.older = map[uint64]holder{}, k.younger
	}
	k.younger[sum] = holder{caller.Application, caller.Expires}
}

// meet identifies who calls before the call is one, and returns the application; "" for nobody.
func (e *Edge) meet(ctx context.Context, x *Exchange) string {
	if x.header(headerAuthorization) == "" && x.header(headerApplication) == "" {
		return ""
	}
	in, err := e.enter(classRead, x)
	if err != nil {
		return ""
	}
	defer in.leave()
	ctx, cancel := context.WithTimeout(ctx, e.limits.Wait)
	defer cancel()
	caller, err := whoCalls(ctx, e.access, x.lookup)
	if err != nil {
		return ""
	}
	e.known.saw(x, &caller)
	return caller.Application
}
