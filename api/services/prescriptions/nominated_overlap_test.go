package prescriptions

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// steppedShards is one node's access to the shards. It pauses before every step, and sometimes finds no leader or loses
// the outcome of a write.
type steppedShards struct {
	*fakeShards
	pause func()
}

func (s steppedShards) Search(ctx context.Context, q *index.Query) (service.SearchResult, error) {
	s.pause()
	return s.fakeShards.Search(ctx, q)
}

func (s steppedShards) UpdateOnce(ctx context.Context, subject record.Subject, request record.RequestID, fn txn.Func) (*record.Outcome, error) {
	s.pause()
	switch s.random.IntN(8) {
	case 0:
		return nil, errBusy
	case 1:
		m, _ := txn.Run(s, subject, fn)
		if !m.IsZero() && !m.Repeatable && m.Request.IsZero() {
			s.t.Errorf("a step would fail with the loss of a leader")
		}
		_, _ = s.fakeShards.UpdateOnce(ctx, subject, request, fn)
		s.pause()
	}
	return s.fakeShards.UpdateOnce(ctx, subject, request, fn)
}

// Three attempts of a download overlap, while orders arrive and are nominated to another pharmacy and back.
func TestOverlappingDownloadsAgree(t *testing.T) {
	sizes := map[int]int{}
	for seed := range uint64(600) {
		s := newFakeShards(t)
		s.random = rand.New(rand.NewPCG(seed, 0))
		c := &Release{By: pharmacy, Response: string(testID(0x6000))}
		var responses [][]Result
		var attempts []func() (struct{}, bool)
		for range 3 {
			next, _ := iter.Pull(func(yield func(struct{}) bool) {
				rules := Service{Shards: steppedShards{s, func() { yield(struct{}{}) }}}
				results, err := rules.ReleaseNominated(background, c)
				if err == nil || errors.Is(err, NoMore) {
					responses = append(responses, results)
				} else if !errors.Is(err, errBusy) {
					t.Errorf("seed %d: %v", seed, err)
				}
			})
			attempts = append(attempts, next)
		}
		orders, running := 0, 0
		for len(attempts) > 0 {
			switch draw := s.random.IntN(6); {
			case draw == 0, orders < int(seed%4):
				orders++
				must2(t)(s.service().Order(background, acute(orders, s.now), none))
			case draw == 1 && orders > 0:
				s.toggleNomination(newID(1 + s.random.IntN(orders)))
			case draw == 2:
				running = s.random.IntN(len(attempts))
			default:
				if _, more := attempts[running](); !more {
					attempts, running = slices.Delete(attempts, running, running+1), 0
				}
			}
		}
		for _, results := range responses {
			sizes[len(results)]++
			for i := range orders {
				p, _, _ := load(s, newID(i+1).key(patient))
				listed := slices.ContainsFunc(results, func(r Result) bool { return r.Prescription.ID == p.ID })
				if released := p.findRelease(c.Response) != nil; released != listed {
					t.Fatalf("seed %d, order %d: released %t, in the response %t", seed, i+1, released, listed)
				}
			}
		}
	}
	if sizes[0] < 50 || sizes[1] < 50 || sizes[3] < 50 {
		t.Errorf("too few responses of some size: %v", sizes)
	}
}

func (s *fakeShards) toggleNomination(id ID) {
	_, err := s.UpdateOnce(background, patient, none, func(tx *txn.Tx) error {
		p, _, err := load(tx, id.key(patient))
		if p.Nominated == pharmacy.Organisation {
			p.Nominated = corner.Organisation
		} else {
			p.Nominated = pharmacy.Organisation
		}
		p.save(tx)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
}
