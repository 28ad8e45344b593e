package tokens

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

var errUnreadable = errors.New("unreadable")

type unreadableCluster struct{ backend.Cluster }

func (unreadableCluster) Now() time.Time { return time.Unix(1_000_000, 0) }

func (unreadableCluster) MarkPauses() base.PauseMark { return base.PauseMark{} }

func (unreadableCluster) View(context.Context, record.Subject, base.Freshness) (backend.View, error) {
	return nil, errUnreadable
}

func TestTokenNeedsTheRevocations(t *testing.T) {
	s := Store{Cluster: unreadableCluster{}, Cache: &Cache{}}
	s.Cache.put("token", access.Caller{User: "555021935107"})
	for range 2 {
		if _, found, err := s.Token(t.Context(), "token"); found || !errors.Is(err, errUnreadable) {
			t.Fatalf("before any revocations were read: found = %v, err = %v", found, err)
		}
	}
	for age, want := range map[time.Duration]error{0: nil, revocationCacheAge + 1: errUnreadable, -1: errUnreadable} {
		s.Cache.current.Store(&cachedRevocations{read: s.Cluster.Now().Add(-age)})
		if _, found, err := s.Token(t.Context(), "token"); found != (want == nil) || !errors.Is(err, want) {
			t.Errorf("with revocations that are %v old: found = %v, err = %v", age, found, err)
		}
	}
}

func TestTokensOnANodeThatIsCutOff(t *testing.T) {
	c := &apitest.Cluster{Time: time.Unix(1_000_000, 0)}
	s := Store{Cluster: c, Cache: &Cache{}}
	err := errors.Join(
		s.PutToken(t.Context(), "application", access.Caller{Application: "clinic"}),
		s.PutToken(t.Context(), "user", access.Caller{User: "1"}),
		s.PutToken(t.Context(), "revoked", access.Caller{User: "2"}),
		endSessions(t.Context(), c, "2"))
	if err != nil {
		t.Fatal(err)
	}
	c.Stale, c.Leaderless = time.Hour, true
	stale, current := ForStaleRead(t.Context()), t.Context()
	for i, step := range []struct {
		ctx   context.Context
		token string
		found bool
		err   error
	}{
		{stale, "application", true, nil},
		{stale, "user", true, nil},
		{stale, "revoked", false, nil},
		{stale, "unknown", false, base.ErrUnavailable},
		{current, "user", false, base.ErrUnavailable}, // although a stale read has filled the cache
		{current, "application", true, nil},           // it cannot be revoked
	} {
		if _, found, err := s.Token(step.ctx, step.token); found != step.found || !errors.Is(err, step.err) {
			t.Errorf("step %d, %s: found = %v, err = %v", i, step.token, found, err)
		}
	}
}

func TestFirstUseOfAToken(t *testing.T) {
	const user = "555021935107"
	for _, test := range []struct {
		name       string
		stale      time.Duration
		behind     uint64
		leaderless bool
		revoked    bool
		found      bool
		err        error
	}{
		{name: "the local replica has it", leaderless: true, found: true},
		{name: "only the leader has it", behind: 1, found: true},
		{name: "a miss is not trusted", behind: 1, leaderless: true, err: base.ErrUnavailable},
		{name: "revoked", revoked: true},
		{name: "revoked while cut off", revoked: true, behind: 1, stale: 2 * time.Second, leaderless: true,
			err: base.ErrUnavailable},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := &apitest.Cluster{Time: time.Unix(1_000_000, 0)}
			s := Store{Cluster: c, Cache: &Cache{}}
			err := s.PutToken(t.Context(), "token", access.Caller{User: user})
			if err == nil && test.revoked {
				err = endSessions(t.Context(), c, user)
			}
			if err != nil {
				t.Fatal(err)
			}
			c.Stale, c.Behind, c.Leaderless = test.stale, test.behind, test.leaderless
			if _, found, err := s.Token(t.Context(), "token"); found != test.found || !errors.Is(err, test.err) {
				t.Errorf("found = %v, err = %v; want %v, %v", found, err, test.found, test.err)
			}
		})
	}
}
