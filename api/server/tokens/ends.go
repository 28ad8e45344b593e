package tokens

import (
	"cmp"
	"context"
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
	"vertebra/cluster"
	"vertebra/storage/record"
)

// ends is the control group record of revoked sessions. Each revocation has a sequence number, and each token and
// session carries the newest number at sign-in, so no clocks are compared. A revocation is dropped once all earlier
// sessions have expired.
type ends struct {
	// Newest is the sequence number of the latest revocation.
	Newest int64 `json:"newest"`
	// Users maps a user ID to that user's latest revocation.
	Users map[string]end `json:"users"`
}

type end struct {
	Number int64     `json:"number"`
	Until  time.Time `json:"until"`
}

const (
	// endsAge is how long a node caches the revocations.
	endsAge = time.Second
	// maxEnds bounds the users of one record.
	maxEnds = 2000
)

var endsKey = record.Key{Subject: record.ControlPrefix + "session-ends", Table: record.Sessions}

// userOf returns the ID of a token's user or patient, or "" for an application's own token.
func userOf(c access.Caller) string { return cmp.Or(c.User, c.Patient) }

// over reports whether the user's sessions were revoked after c signed in.
func (e *ends) over(c access.Caller) bool {
	return e != nil && len(e.Users) > 0 && e.Users[userOf(c)].Number > c.Ends
}

// endsTable has one record, at endsKey.
var endsTable = txn.Table[ends]{ID: endsKey.Table}

// with returns a copy of e with a revocation for user, and without expired ones.
func (e ends) with(user string, now time.Time) ends {
	e.Newest = max(e.Newest+1, now.UnixMicro()) // keeps increasing even after the record has expired
	users := maps.Clone(e.Users)
	maps.DeleteFunc(users, func(_ string, e end) bool { return !e.Until.After(now) })
	if users == nil {
		users = map[string]end{}
	}
	users[user] = end{e.Newest, now.Add(access.SessionLife)}
	e.Users = users
	return e
}

// EndSessions returns the operator route that revokes the sessions of a user or patient:
//
//	POST /admin/v1/sessions/end {"user"}
//
// The user is in the body to keep NHS numbers out of URLs.
func EndSessions(c backend.Cluster) []service.OperatorCall {
	return []service.OperatorCall{{Pattern: "POST /admin/v1/sessions/end", Answer: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
		var request struct {
			User string `json:"user"`
		}
		if err := service.DecodeOperation(body, &request); err != nil {
			return nil, err
		}
		if request.User == "" || len(request.User) > maxUserBytes {
			return nil, fhir.Refused(400, "value", "user is the id of a healthcare worker or the NHS number of a patient")
		}
		if number, patient := fhir.ParseNumber(request.User); patient {
			request.User = string(number)
			service.LineOf(ctx).About(record.Subject(number))
		} else {
			service.LineOf(ctx).Concerns(request.User)
		}
		return struct{}{}, endSessions(ctx, c, request.User)
	}}}
}

// maxUserBytes is the maximum length of a user ID.
const maxUserBytes = 200

// endSessions revokes all of a user's sessions. Refresh tokens stop working immediately, and access tokens after
// endsAge.
func endSessions(ctx context.Context, c backend.Cluster, user string) error {
	if backend.HasOlder(c, cluster.VersionSessionEnds) {
		return fhir.Refused(409, "conflict", "A node of an older build would let the user go on: upgrade all nodes first")
	}
	now := c.Now()
	return backend.Update(ctx, c, endsKey.Subject, func(tx *txn.Tx) error {
		e, _, err := endsTable.Get(tx, endsKey)
		if err != nil {
			return err
		}
		if e = e.with(user, now); len(e.Users) > maxEnds {
			return fhir.Refused(409, "too-costly", "The sessions of too many users were ended within twelve hours: remove their issuer")
		}
		endsTable.Put(tx, endsKey, e, record.Due(now.Add(access.SessionLife)))
		return nil
	})
}

// endsRead is a cached copy of the revocations, with the time at which it was read.
type endsRead struct {
	ends  ends
	read  time.Time
	again atomic.Bool
}

// ended reports whether a token's session has been revoked. About once a second, one caller refreshes the cache from
// the local replica of the control group. If that fails, the previous copy stays in use. Without one, ended returns the
// error, so that a revoked token is not accepted.
func (s Store) ended(ctx context.Context, c access.Caller, now time.Time) (bool, error) {
	if userOf(c) == "" {
		return false, nil
	}
	var cached *endsRead
	if s.Cache != nil {
		cached = s.Cache.ends.Load()
	}
	if cached != nil {
		stale := now.Sub(cached.read) > endsAge || now.Before(cached.read)
		if !stale || !cached.again.CompareAndSwap(false, true) {
			return cached.ends.over(c), nil
		}
	}
	fresh := &endsRead{read: now}
	local := cluster.Freshness{Level: cluster.Positioned}
	err := backend.Look(ctx, s.Cluster, endsKey.Subject, local, func(v backend.View) (err error) {
		fresh.ends, _, err = endsTable.Get(v, endsKey)
		return err
	})
	if err != nil {
		if cached == nil {
			return false, err
		}
		fresh.ends = cached.ends
	}
	if s.Cache != nil {
		s.Cache.ends.Store(fresh)
	}
	return fresh.ends.over(c), nil
}
