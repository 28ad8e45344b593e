package prescriptions

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/service"
	"vertebra/index"
	"vertebra/storage/record"
)

// A batch of orders with one date neither delays older prescriptions nor multiplies the searches.
func TestNominatedReleaseWithManyInOneSecond(t *testing.T) {
	const older = 10
	s := newFakeShards(t)
	for i := range 4 * readyLimit {
		written := s.now.Add(time.Duration(min(i-older, 0)) * time.Hour)
		must2(t)(s.service().Order(background, acute(i+1, written), none))
	}
	results, err := s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x6000))})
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
	results, err := rules.ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x6000))})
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
	results, err := rules.ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x6000))})
	if err != nil || len(results) != 1 {
		t.Errorf("%d results: %v", len(results), err)
	}
	if _, err := rules.ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x6001))}); !errors.Is(err, errNoLeader) {
		t.Errorf("the missing shard may have more, but the error is %v", err)
	}
}

// A rival terminal takes every candidate as soon as the request has planned it.
func TestNominatedReleaseThatLosesEveryRoundCanBeRetried(t *testing.T) {
	s := newFakeShards(t)
	for i := range (planRounds + 2) * MaxNominated {
		must2(t)(s.service().Order(background, acute(i+1, s.now.Add(-time.Duration(i)*time.Minute)), none))
	}
	c := &Release{By: pharmacy, Response: string(testID(0x6000))}
	s.after = func(subject record.Subject) (err error) {
		if subject == planKey(c.Response).Subject {
			s.serial++
			_, err = s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x7000 + s.serial))})
		}
		return err
	}
	if _, err := s.service().ReleaseNominated(background, c); !errors.Is(err, alias.ErrContended) {
		t.Errorf("prescriptions are ready, but the error is %v", err)
	}
	s.after = nil
	for _, replayed := range []bool{false, true} {
		results, err := s.service().ReleaseNominated(background, c)
		if err != nil || len(results) != MaxNominated || results[0].Replayed != replayed {
			t.Errorf("a retry has %d results: %v", len(results), err)
		}
	}
}

// A search can find a prescription whose issue is completed before the release reaches it.
func TestNominatedReleaseIsNeverEarly(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	must2(t)(s.service().Notify(background, s.notice(o, s.give(o), Dispensed, ItemDispensed, ItemDispensed), none))
	c := &Release{By: pharmacy, Response: string(testID(0x6000))}
	results, err := s.service().releasePlanned(background, c, []Candidate{{Person: patient, ID: o.ID}})
	if err != nil || len(results) > 0 {
		t.Errorf("%d results: %v", len(results), err)
	}
	s.release(o.ID, corner)
	s.want(o.ID, "0006(0001 0001) *0002(0008 0008) 9000(0007 0007)")
}
