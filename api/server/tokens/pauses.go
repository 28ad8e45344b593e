package tokens

import (
	"context"
	"slices"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/backend"
	"vertebra/api/server/pauses"
	"vertebra/cluster/base"
)

// judge is like judgeByCache, but also accepts no token that has ended during a pause of the machine.
func (s Store) judge(ctx context.Context, id string, c access.Caller, now time.Time) (access.Caller, bool, error) {
	mark := s.Cluster.MarkPauses()
	if !mark.Watched && !mark.Suspected {
		return s.judgeByCache(ctx, id, c, now)
	}
	check := pauses.Postponing(ctx, mark)
	switch {
	case check == nil && s.Cluster.PausedSince(ctx, mark):
		return s.judgeByLeader(ctx, id, c)
	case check == nil:
	case mark.Watched:
		check.Watch(s.Cluster, mark)
	default:
		return s.judgeForNow(ctx, check, mark, id, c, now)
	}
	return s.judgeByCache(ctx, id, c, now)
}

// judgeForNow judges a token by the node's own data, and leaves it to a check to confirm that with the leader.
func (s Store) judgeForNow(
	ctx context.Context, check *pauses.Check, mark base.PauseMark, id string, c access.Caller, now time.Time,
) (access.Caller, bool, error) {
	if check.IsWrite() {
		s.Cache = nil
	}
	accepted, valid, err := s.judgeByCache(ctx, id, c, now)
	if err != nil || !valid {
		return access.Caller{}, false, err
	}
	check.Verify(mark, func(ctx context.Context) (bool, error) {
		current, valid, err := s.judgeByLeader(ctx, id, c)
		return valid && areAlike(current, accepted), err
	})
	return accepted, true, nil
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
	freshness := base.Freshness{UnlessLeaderless: userOf(c) == ""}
	err = backend.WithView(ctx, s.Cluster, revocationsKey.Subject, freshness, func(v backend.View) error {
		_, stored, err := v.Get(tokenKey(id))
		if err != nil {
			return err
		}
		if !stored { // either the token has expired, or the replica is older than the token
			within, valid = c, v.Age() == base.AgeUnknown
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
