package background

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestCopyCoresFollowTheRate(t *testing.T) {
	s := New(4)
	for rate, want := range map[int64]int{1 << 20: 1, 32 << 20: 1, 33 << 20: 2, 96 << 20: 3, 1 << 40: 4, -1: 4} {
		s.SetCopyRate(rate)
		if got := s.CopyCores(); got != want {
			t.Errorf("%d bytes a second get %d cores, want %d", rate, got, want)
		}
	}
}

func TestAScrubLeavesASetRateToTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, table, piece = 1 << 20, 8 << 10, 256 << 10
		s := New(2)
		s.SetCopyRate(rate)
		ctx, stop := context.WithCancel(t.Context())
		var scrubbing sync.WaitGroup
		pieces := 0
		scrubbing.Go(func() {
			for s.WaitBytes(ctx, Scrub, piece, NoLimit) == nil {
				pieces++
			}
		})
		began := time.Now()
		for range 60 * rate / table {
			if err := s.WaitToSend(ctx, Copy, table); err != nil {
				t.Fatal(err)
			}
		}
		took := time.Since(began)
		stop()
		scrubbing.Wait()
		if took > 65*time.Second || pieces < 10 {
			t.Errorf("a minute's transfer took %v, and the scrub read %d pieces", took, pieces)
		}

		time.Sleep(2 * idleAfter)
		began = time.Now()
		if err := s.WaitBytes(t.Context(), Scrub, rate, NoLimit); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("after the transfer, a second's scrub took %v", took)
		}
	})
}
