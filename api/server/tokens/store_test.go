package tokens

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/access"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

var errUnreadable = errors.New("unreadable")

type unreadableCluster struct{ backend.Cluster }

func (unreadableCluster) Now() time.Time { return time.Unix(1_000_000, 0) }

func (unreadableCluster) View(context.Context, record.Subject, cluster.Freshness) (backend.View, error) {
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
	s.Cache.ends.Store(&cachedRevocations{})
	if _, found, err := s.Token(t.Context(), "token"); !found || err != nil {
		t.Errorf("with an earlier copy of the revocations: found = %v, err = %v", found, err)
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
		{name: "a miss is not trusted", behind: 1, leaderless: true, err: cluster.ErrUnavailable},
		{name: "revoked", revoked: true},
		{name: "revoked while cut off", revoked: true, behind: 1, stale: 2 * time.Second, leaderless: true,
			err: cluster.ErrUnavailable},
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
