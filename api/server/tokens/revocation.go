package tokens

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"sync/atomic"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// revocations is the control group record of revoked sessions. Each revocation has a sequence number, and each token and
// session carries the newest number at sign-in, so no clocks are compared. A revocation is dropped once all earlier
// sessions have expired.
type revocations struct {
	// Newest is the sequence number of the latest revocation.
	Newest int64 `json:"newest"`
	// Users maps a user ID to that user's latest revocation.
	Users map[string]revocation `json:"users"`
}

type revocation struct {
	Number int64     `json:"number"`
	Until  time.Time `json:"until"`
}

const (
	// revocationCacheAge is how long a node caches the revocations and registrations, and replicaAge how old the replica
	// that supplies them may be. With the pauses that a node cannot notice, they add up to two seconds.
	revocationCacheAge = 800 * time.Millisecond
	replicaAge         = time.Second
	// maxRevocations bounds the users of one record.
	maxRevocations = 2000
)

var revocationsKey = record.Key{Subject: record.ControlPrefix + "session-ends", Table: record.Sessions}

// userOf returns the ID of a token's user or patient, or "" for an application's own token.
func userOf(c access.Caller) string { return cmp.Or(c.User, c.Patient) }

// revoked reports whether the user's sessions were revoked after c signed in. A proxy's session ends with those of
// either person.
func (e *revocations) revoked(c access.Caller) bool {
	return e != nil && len(e.Users) > 0 && max(e.Users[userOf(c)].Number, e.Users[c.Proxy].Number) > c.Ends
}

// endsTable has one record, at revocationsKey.
var endsTable = txn.Table[revocations]{ID: revocationsKey.Table}

// with returns a copy of e with a revocation for user, and without expired ones.
func (e revocations) with(user string, now time.Time) revocations {
	e.Newest = max(e.Newest+1, now.UnixMicro()) // keeps increasing even after the record has expired
	users := maps.Clone(e.Users)
	maps.DeleteFunc(users, func(_ string, e revocation) bool { return !e.Until.After(now) })
	if users == nil {
		users = map[string]revocation{}
	}
	users[user] = revocation{e.Newest, now.Add(access.SessionLife)}
	e.Users = users
	return e
}

// EndSessions returns the operator route that revokes the sessions of a user or patient:
//
//	POST /admin/v1/sessions/end {"user"}
//
// The user is in the body to keep NHS numbers out of URLs.
func EndSessions(c backend.Cluster) []service.AdminCall {
	return []service.AdminCall{{Pattern: "POST /admin/v1/sessions/end", Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
		var request struct {
			User string `json:"user"`
		}
		if err := service.DecodeOperation(body, &request); err != nil {
			return nil, err
		}
		if request.User == "" || len(request.User) > maxUserBytes {
			return nil, fhir.GenericError(400, "value", "user is the id of a healthcare worker or the NHS number of a patient").
				WithDetail(fmt.Sprintf("name a healthcare worker's ID or a patient's NHS number, of 1 to %d bytes", maxUserBytes))
		}
		if number, patient := fhir.ParseNumber(request.User); patient {
			request.User = string(number)
			service.AdminAudit(ctx).AddPatient(record.Subject(number))
		} else {
			service.AdminAudit(ctx).SetTarget(request.User)
		}
		return struct{}{}, endSessions(ctx, c, request.User)
	}}}
}

// maxUserBytes is the maximum length of a user ID.
const maxUserBytes = 200

// endSessions revokes all of a user's sessions. Refresh tokens stop working immediately, and access tokens after
// two seconds.
func endSessions(ctx context.Context, c backend.Cluster, user string) error {
	now := c.Now()
	return backend.Update(ctx, c, revocationsKey.Subject, func(tx *txn.Tx) error {
		e, _, err := endsTable.Get(tx, revocationsKey)
		if err != nil {
			return err
		}
		if e = e.with(user, now); len(e.Users) > maxRevocations {
			return fhir.GenericError(409, "too-costly",
				"The sessions of too many users were ended within twelve hours: remove their issuer").
				WithDetail(fmt.Sprintf("the limit is %d users in twelve hours: remove their issuer instead", maxRevocations))
		}
		endsTable.Put(tx, revocationsKey, e, record.Due(now.Add(access.SessionLife)))
		return nil
	})
}

// cachedRevocations is a cached copy of the revocations, with the time at which it was read.
type cachedRevocations struct {
	ends  revocations
	read  time.Time
	again atomic.Bool
}

type staleReadKey struct{}

// ForStaleRead returns a context for authenticating a read that accepts stale data. A [Store] then checks the token
// against the revocations that this node has, so a node that is cut off can still serve the read. For every other
// request, a user's token is an error unless the revocations are recent.
func ForStaleRead(ctx context.Context) context.Context {
	return context.WithValue(ctx, staleReadKey{}, true)
}

func isStaleRead(ctx context.Context) bool { return ctx.Value(staleReadKey{}) != nil }

// revoked reports whether a token's session has been revoked. Once the cached revocations have reached half of
// revocationCacheAge, one caller reads them again while the others still use them.
func (s Store) revoked(ctx context.Context, c access.Caller, now time.Time) (bool, error) {
	if userOf(c) == "" {
		return false, nil
	}
	cache := s.Cache
	if cache == nil {
		cache = &Cache{}
	}
	slot, freshness := &cache.current, base.Recent(replicaAge)
	if isStaleRead(ctx) {
		slot, freshness = &cache.local, base.Freshness{Level: base.Positioned}
	}
	if cached := slot.Load(); cached != nil {
		age := now.Sub(cached.read)
		usable := age >= 0 && age <= revocationCacheAge
		if usable && (age < revocationCacheAge/2 || !cached.again.CompareAndSwap(false, true)) {
			return cached.ends.revoked(c), nil
		}
	}
	fresh := &cachedRevocations{read: now}
	ctx = prefetch.With(ctx, &prefetch.Hint{Keys: []record.Key{revocationsKey}}) // wait for no other write in flight
	err := backend.WithView(ctx, s.Cluster, revocationsKey.Subject, freshness, func(v backend.View) (err error) {
		fresh.ends, _, err = endsTable.Get(v, revocationsKey)
		return err
	})
	if err != nil {
		return false, err
	}
	slot.Store(fresh)
	return fresh.ends.revoked(c), nil
}
