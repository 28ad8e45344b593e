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
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/api/server/quota"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// rates enforces rate limits. It caches the limits from the control group, and counts usage in the ledger.
type rates struct {
	edge   *Edge
	ledger *quota.Ledger // nil disables the limits
	// named returns an application's display name, or "".
	named  func(ctx context.Context, application string) (string, error)
	limits atomic.Pointer[cached[quota.Limits]]
	// declared holds each service's default requests per second.
	declared map[string]int

	mu   sync.RWMutex
	owns map[string]*cached[applicationLimit]
}

// applicationLimit is the limit of one application.
type applicationLimit struct {
	quota.ApplicationLimit
	// name is the application's display name.
	name string
}

// cached is a cached value. The first request that finds it expired refreshes it.
type cached[T any] struct {
	value T
	read  time.Time
	again atomic.Bool
}

const (
	// LimitsAge is the lifetime of cached limits. They are refreshed from the local replica, so that an unreachable
	// leader does not block stale reads.
	LimitsAge = time.Second
	// maxOwns is the number of applications at which the cache is cleared.
	maxOwns = 50_000
	// usualCounterparts is the number of counterparts that are counted without an allocation.
	usualCounterparts = 8
)

// old reports to exactly one caller that the value has expired.
func (d *cached[T]) old(now time.Time) bool {
	return now.Sub(d.read) > LimitsAge && d.again.CompareAndSwap(false, true)
}

// take counts a request against the limits of its operation and its counterparts, and sets the rate limit headers. It
// returns a *quota.LimitError if a limit is exceeded.
func (r *rates) take(
	ctx context.Context, x *Exchange, op operation, application string, counterparts ...service.Counterpart,
) error {
	if r.ledger == nil {
		return nil
	}
	now := time.Now()
	limits := r.limits.Load()
	if limits.old(now) {
		// Keep the old limits if the new ones cannot be read.
		read := &cached[quota.Limits]{read: now}
		if r.read(ctx, localReplica, limitsKey, &read.value) != nil {
			read.value = r.limits.Load().value
		}
		r.limits.Store(read)
		limits = read
	}
	own := r.own(ctx, application, now)
	path := func(op operation) string {
		if len(limits.value.Operations) == 0 {
			return "" // saves an allocation
		}
		return op.path()
	}
	also := make([]quota.Counterpart, 0, usualCounterparts)
	for _, c := range counterparts {
		also = append(also, quota.Counterpart{
			Service: c.Service, Operation: path(operation{service: c.Service, name: c.Operation}), Spike: r.declared[c.Service],
		})
	}
	v := r.ledger.Take(&limits.value, quota.Request{
		Application: application, Service: op.service, Operation: path(op),
		Own: own.value.Limit, Spike: r.declared[op.service],
	}, also...)
	if v.Quota.Requests > 0 {
		x.setHeader(headerRateLimit, strconv.Itoa(v.Quota.Requests))
		x.setHeader(headerRateRemaining, strconv.FormatInt(v.Remaining, 10))
		x.setHeader(headerRateReset, ageSeconds(v.Reset))
	}
	if v.Exceeded == quota.KindNone {
		return nil
	}
	r.edge.metrics.limited.WithLabelValues(v.Exceeded.String()).Inc()
	return &quota.LimitError{Verdict: v, Name: own.value.name, Create: op.name == "CreatePatient"}
}

// The headers that report the remaining quota.
const (
	headerRateLimit     = "Ratelimit-Limit"
	headerRateRemaining = "Ratelimit-Remaining"
	headerRateReset     = "Ratelimit-Reset"
)

// weight returns an application's relative share of an overloaded node.
func (r *rates) weight(application string) float64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if own := r.owns[application]; own != nil {
		return float64(own.value.Weight)
	}
	return 1
}

// own returns an application's cached limit, and refreshes it if necessary.
func (r *rates) own(ctx context.Context, application string, now time.Time) *cached[applicationLimit] {
	r.mu.RLock()
	own := r.owns[application]
	r.mu.RUnlock()
	if own != nil && !own.old(now) {
		return own
	}
	read := &cached[applicationLimit]{read: now}
	read.value.name = application
	if err := r.readOwn(ctx, application, &read.value); err != nil && own != nil {
		read.value = own.value
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.owns) >= maxOwns {
		r.owns = map[string]*cached[applicationLimit]{}
	}
	r.owns[application] = read
	return read
}

func (r *rates) readOwn(ctx context.Context, application string, into *applicationLimit) error {
	if len(application) > access.MaxAPIKeyBytes {
		return nil
	}
	if err := r.read(ctx, localReplica, ownLimitKey(application), &into.ApplicationLimit); err != nil || into.Limit.IsZero() {
		return err // the name is needed only with an individual limit
	}
	name, err := r.named(ctx, application)
	into.name = cmp.Or(name, into.name)
	return err
}

// localReplica accepts the local replica's data, however stale.
var localReplica = base.Freshness{Level: base.Positioned}

// read decodes a record of limits. It leaves into unchanged if there is none.
func (r *rates) read(ctx context.Context, f base.Freshness, key record.Key, into any) error {
	return backend.WithView(ctx, r.edge.cluster, key.Subject, f, func(v View) error {
		rec, found, err := v.Get(key)
		if err != nil || !found {
			return err
		}
		return json.Unmarshal(rec.Body, into)
	})
}

// limitsKey is the key of the cluster-wide limits.
var limitsKey = record.Key{Subject: record.ControlPrefix + "limits", Table: record.RateLimits}

func ownLimitKey(application string) record.Key {
	return record.Key{Subject: record.Subject(record.ControlPrefix + "limits/" + application), Table: record.RateLimits}
}

// path returns the operation's name in rate limits.
func (o operation) path() string { return o.service + "/" + o.name }

// credentialCache caches the application that last used each credential. It only selects the share that a request is charged to,
// and never grants access.
type credentialCache struct {
	seed maphash.Seed
	mu   sync.RWMutex
	// When the younger generation is full, it replaces the older, so that entries in use survive.
	younger, older map[uint64]holder
}

// holder is the application and expiry of a credential.
type holder struct {
	application string
	ends        time.Time
}

// maxKnown limits the cache to about 6 MB.
const maxKnown = 50_000

func newCredentialCache() *credentialCache {
	return &credentialCache{seed: maphash.MakeSeed(), younger: map[uint64]holder{}}
}

// sum hashes a request's token, or the application ID that a gateway set.
func (k *credentialCache) sum(sent carrier) (sum uint64, ok bool) {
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

// application returns the application that last used the request's credentials, or "".
func (k *credentialCache) application(sent carrier) string { return k.holder(sent).application }

// validApplication is like application, but returns "" for expired credentials.
func (k *credentialCache) validApplication(sent carrier, now time.Time) string {
	h := k.holder(sent)
	if !h.ends.IsZero() && !h.ends.After(now) {
		return ""
	}
	return h.application
}

func (k *credentialCache) holder(sent carrier) holder {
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

// remember caches the application of a request's credentials.
func (k *credentialCache) remember(sent carrier, caller *access.Caller) {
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

// identifyEarly authenticates a request before it is routed, and returns its application or "".
func (e *Edge) identifyEarly(ctx context.Context, x *Exchange) string {
	if x.header(headerAuthorization) == "" && x.header(headerApplication) == "" {
		return ""
	}
	in, err := e.enter(ctx, classRead, x)
	if err != nil {
		return ""
	}
	defer in.leave()
	ctx, cancel := context.WithTimeout(ctx, e.limits.Wait)
	defer cancel()
	caller, err := authenticate(ctx, e.access, x.lookup)
	if err != nil {
		return ""
	}
	e.credentials.remember(x, &caller)
	return caller.Application
}
