package bulk

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/service"
)

// sharing is a node whose share calls for one rest, whatever the work.
type sharing struct {
	service.Edge
	moments fixedRest
	busy    bool
}

func (n sharing) Moments() service.Moments { return n.moments }
func (n sharing) Busy() bool               { return n.busy }

type fixedRest struct {
	service.Moments
	rest time.Duration
}

func (f fixedRest) Rest(ctx context.Context, _ time.Duration) error {
	return service.Pause(ctx, f.rest)
}

func TestAJobGivesWayToCalls(t *testing.T) {
	const worked = time.Second
	for _, c := range []struct {
		share time.Duration
		busy  bool
		want  time.Duration
	}{{0, false, 0}, {worked, false, worked}, {0, true, 3 * worked}, {worked, true, 3 * worked}, {9 * worked, true, 9 * worked}} {
		synctest.Test(t, func(t *testing.T) {
			s, began := &server{edge: sharing{moments: fixedRest{rest: c.share}, busy: c.busy}}, time.Now()
			if err := s.giveWay(t.Context(), worked); err != nil || time.Since(began) != c.want {
				t.Errorf("%+v: it rests for %v, %v", c, time.Since(began), err)
			}
		})
	}
}
