package tokens

import (
	"context"
	"slices"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster"
)

// PauseCheck lets a read run while it is still open whether a pause of the machine has hidden the end of its token.
//
// The caches and replicas by which a [Store] judges a token measure their age by the node's own clocks, which a
// hypervisor stops. A request therefore asks the cluster about pauses, and after one reads the control group
// linearizably. A request without a PauseCheck does that before it starts. One with a PauseCheck waits no longer for
// it:
//
//   - If the node has an outside clock, the reading that confirms the read's lease also rules out a pause.
//   - If a pause is suspected from the start, the control group is read at the same time as the patient's shard.
//
// It is the context in which the request is authenticated, which saves an allocation. It serves one request, and is not
// safe for concurrent use.
type PauseCheck struct {
	context.Context
	// If set, a token has been accepted for the present.
	open *openToken
}

// openToken is a token that only the caches have judged.
type openToken struct {
	cluster backend.Cluster
	mark    cluster.PauseMark
	// If the mark is suspected, verdict receives the result of judgeByLeader, which must agree with accepted.
	verdict  chan verdict
	accepted access.Caller
}

type verdict struct {
	caller access.Caller
	valid  bool
	err    error
}

type pauseCheckKey struct{}

// Value implements [context.Context].
func (p *PauseCheck) Value(key any) any {
	if key == (pauseCheckKey{}) {
		return p
	}
	return p.Context.Value(key)
}

// leaderTimeout limits a concurrent judgeByLeader. It is longer than a view takes to fail.
const leaderTimeout = 5 * time.Second

// begin judges a token by the caches, and prepares [PauseCheck.Passes].
func (p *PauseCheck) begin(
	ctx context.Context, s Store, mark cluster.PauseMark, id string, c access.Caller, now time.Time,
) (access.Caller, bool, error) {
	open := &openToken{cluster: s.Cluster, mark: mark}
	if mark.Suspected {
		open.verdict = make(chan verdict, 1)
		go func(c access.Caller) {
			// The request may fail and end first, so its context cannot be used.
			ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
			defer cancel()
			var v verdict
			v.err = service.RecoverPanic(func() (err error) {
				v.caller, v.valid, err = s.judgeByLeader(ctx, id, c)
				return err
			})
			open.verdict <- v
		}(c)
	}
	accepted, valid, err := s.judgeByCache(ctx, id, c, now)
	if valid {
		open.accepted, p.open = accepted, open
	}
	return accepted, valid, err
}

// Passes reports whether the request's token was judged rightly. It must be called once, before anything is disclosed.
// If it returns false, the request must be authenticated without a PauseCheck, and served again.
func (p *PauseCheck) Passes(ctx context.Context) (bool, error) {
	open := p.open
	if open == nil {
		return true, nil
	}
	if !open.mark.Suspected {
		return !open.cluster.PausedSince(ctx, open.mark), nil
	}
	select {
	case v := <-open.verdict:
		return v.valid && areAlike(v.caller, open.accepted), v.err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// areAlike reports whether two registrations have left a token the same rights.
func areAlike(a, b access.Caller) bool {
	return a.Mode == b.Mode && slices.Equal(a.Scopes, b.Scopes) &&
		slices.Equal(a.Mailboxes, b.Mailboxes) && slices.Equal(a.Attributes, b.Attributes)
}

// judgeByLeader is like judgeByCache, but depends on no clock, because it reads the control group linearizably. While
// that has no leader, a user's token is an error, and an application's is judged by the local replica.
func (s Store) judgeByLeader(
	ctx context.Context, id string, c access.Caller,
) (within access.Caller, valid bool, err error) {
	freshness := cluster.Freshness{UnlessLeaderless: userOf(c) == ""}
	err = backend.WithView(ctx, s.Cluster, revocationsKey.Subject, freshness, func(v backend.View) error {
		_, stored, err := v.Get(tokenKey(id))
		if err != nil {
			return err
		}
		if !stored { // either the token has expired, or the replica is older than the token
			within, valid = c, v.Age() == cluster.AgeUnknown
			return nil
		}
		within, valid, err = judgeIn(v, c)
		return err
	})
	if err != nil || !valid {
		return access.Caller{}, false, err
	}
	return within, true, nil
}

// judgeIn applies the revocations and registrations in a view to a token.
func judgeIn(v backend.View, c access.Caller) (within access.Caller, valid bool, err error) {
	if userOf(c) != "" {
		ends, _, err := endsTable.Get(v, revocationsKey)
		if err != nil {
			return access.Caller{}, false, err
		}
		if ends.revoked(c) {
			return access.Caller{}, false, nil
		}
	}
	if !c.Revocable {
		return c, true, nil
	}
	current, err := readRegistrations(v, c, time.Time{})
	if err != nil {
		return access.Caller{}, false, err
	}
	within, valid = limitTo(c, func(name registrationName) *cachedRegistration { return current[name] })
	return within, valid, nil
}
