package tokens

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/access"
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
