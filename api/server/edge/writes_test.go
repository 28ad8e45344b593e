package edge

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/server/apitest"
	"vertebra/cluster/admission"
)

func TestExcessWritesWaitWithoutAPermit(t *testing.T) {
	for _, reading := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			e := New(Config{Cluster: &apitest.Cluster{}, CoreWait: func() time.Duration { return 5 * time.Millisecond }})
			time.Sleep(time.Minute)
			places := writesPerCore * e.scheduler.Cores()
			enter := func(ctx context.Context, c class) (permit, error) { return e.enter(ctx, c, newTaskExchange("")) }
			read := func() {
				in, err := enter(t.Context(), classRead)
				if err != nil {
					t.Fatal(err)
				}
				in.leave()
			}
			if reading {
				read()
			} else {
				places *= unreadFactor
			}
			started := make(chan permit, places+1)
			for range places + 1 {
				go func() {
					in, err := enter(t.Context(), classWrite)
					if err != nil {
						t.Error(err)
					}
					started <- in
				}()
			}
			synctest.Wait()
			if len(started) != places || e.gate.occupied() != places {
				t.Errorf("%d writes started and %d hold a permit, want %d", len(started), e.gate.occupied(), places)
			}
			read()

			hurried, cancel := context.WithTimeout(t.Context(), writeStall)
			defer cancel()
			if _, err := enter(hurried, classWrite); !errors.Is(err, ErrTooManyCalls) {
				t.Errorf("a write that cannot start in time: %v", err)
			}
			for range places + 1 {
				in := <-started
				in.leave()
			}
			time.Sleep(admission.MaxWait)
			if e.gate.occupied() != 0 || e.writes.single.Waiting() != 0 {
				t.Errorf("%d permits and %d waiting writes remain", e.gate.occupied(), e.writes.single.Waiting())
			}
		})
	}
}

// Rejecting writes can keep the cores contended by itself, which shedding reads would not relieve.
func TestReadsKeepRoomWhileRejectedWritesContendForCores(t *testing.T) {
	for _, test := range []struct{ rejected, want int }{{0, minGateLimit}, {100, minLimitBesideWrites}} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(defaultLimits(), func() time.Duration { return time.Second }, func(int, time.Duration) {})
			for range 10 {
				for range test.rejected {
					g.noteExcess()
				}
				time.Sleep(gateInterval)
				f, _ := g.enter(classRead, "")
				g.leave(classRead, f)
			}
			if g.limit != test.want {
				t.Errorf("with %d rejected writes in each interval, the limit is %d", test.rejected, g.limit)
			}
		})
	}
}
