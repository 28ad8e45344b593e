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

func TestExcessWritesWait(t *testing.T) {
	for _, reading := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			e := New(Config{Cluster: &apitest.Cluster{}, CoreWait: func() time.Duration { return 5 * time.Millisecond }})
			time.Sleep(time.Minute)
			places := writesPerCore * e.scheduler.Cores() / 2 // no write has shown that they are cheap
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
			if len(started) != places {
				t.Errorf("%d writes started, want %d", len(started), places)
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

func TestReadsAndWritesHaveSeparateLimits(t *testing.T) {
	for _, order := range [][]class{{classWrite, classRead}, {classRead, classWrite}} {
		synctest.Test(t, func(t *testing.T) {
			e := New(Config{
				Cluster: &apitest.Cluster{}, Limits: Limits{Concurrent: 32}, CoreWait: func() time.Duration { return 0 },
			})
			for _, c := range order {
				admitted := 0
				for range 40 {
					if _, err := e.enter(t.Context(), c, newTaskExchange("")); err == nil {
						admitted++
					}
				}
				if admitted != 28 {
					t.Errorf("%v: %d requests of the class %v were admitted, want 28", order, admitted, c)
				}
			}
		})
	}
}
