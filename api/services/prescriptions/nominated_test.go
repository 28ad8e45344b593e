package prescriptions

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/service"
	"vertebra/index"
)

// A batch of orders with one date neither delays older prescriptions nor multiplies the searches.
func TestNominatedReleaseWithManyInOneSecond(t *testing.T) {
	const older = 10
	s := newFakeShards(t)
	for i := range 4 * readyLimit {
		written := s.now.Add(time.Duration(min(i-older, 0)) * time.Hour)
		must2(t)(s.service().Order(background, acute(i+1, written), none))
	}
	results, err := s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(uuid(0x6000))})
	if err != nil || len(results) != MaxNominated || s.searches > 2 {
		t.Fatalf("%d results after %d searches: %v", len(results), s.searches, err)
	}
	for i, r := range results[:older] {
		if r.Prescription.ID != newID(i+1) {
			t.Errorf("result %d is %s, want %s", i, r.Prescription.ID, newID(i+1))
		}
	}
}

// overtakenShards finds nothing after its first search, as if other requests had released the oldest prescriptions.
type overtakenShards struct{ *fakeShards }

func (s overtakenShards) Search(ctx context.Context, q *index.Query) (service.SearchResult, error) {
	if s.searches > 0 {
		return service.SearchResult{}, nil
	}
	return s.fakeShards.Search(ctx, q)
}

func TestOvertakenNominatedReleaseTakesLaterPrescriptions(t *testing.T) {
	s := newFakeShards(t)
	for i := range 2 * readyLimit {
		must2(t)(s.service().Order(background, acute(i+1, s.now.Add(-time.Duration(i)*time.Minute)), none))
	}
	rules := Service{Shards: overtakenShards{s}}
	results, err := rules.ReleaseNominated(background, &Release{By: pharmacy, Response: string(uuid(0x6000))})
	if err != nil || len(results) != MaxNominated {
		t.Errorf("%d results: %v", len(results), err)
	}
}

var errNoLeader = errors.New("a shard has no leader")

// partialShards has one more shard, which cannot be searched.
type partialShards struct{ *fakeShards }

func (s partialShards) Search(ctx context.Context, q *index.Query) (service.SearchResult, error) {
	if !q.AllowPartial {
		return service.SearchResult{}, errNoLeader
	}
	found, err := s.fakeShards.Search(ctx, q)
	found.Omitted = errNoLeader
	return found, err
}

func TestNominatedReleaseWithoutOneShard(t *testing.T) {
	s := newFakeShards(t)
	must2(t)(s.service().Order(background, acute(1, s.now), none))
	rules := Service{Shards: partialShards{s}}
	results, err := rules.ReleaseNominated(background, &Release{By: pharmacy, Response: string(uuid(0x6000))})
	if err != nil || len(results) != 1 {
		t.Errorf("%d results: %v", len(results), err)
	}
	if _, err := rules.ReleaseNominated(background, &Release{By: pharmacy, Response: string(uuid(0x6001))}); !errors.Is(err, errNoLeader) {
		t.Errorf("the missing shard may have more, but the error is %v", err)
	}
}
