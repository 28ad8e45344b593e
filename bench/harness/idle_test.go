package harness

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeferredCPUExcludesIdleUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, work := time.Now(), time.Hour
		used := func() time.Duration { return work + time.Since(began)/8 }
		got, err := deferredCPU(t.Context(), used, func() error {
			time.Sleep(80 * time.Second)
			work += 3 * time.Second
			return nil
		})
		if err != nil || got != 3*time.Second {
			t.Errorf("got %v and error %v, want 3s", got, err)
		}
	})
}

func TestServersThatFillTheMachineAreBusy(t *testing.T) {
	for name, c := range map[string]struct {
		used  []float64
		cores int
		want  bool
	}{
		"three at rest":           {[]float64{0.02, 0.03, 0.02}, 2, false},
		"one at work":             {[]float64{0.02, 0.5, 0.02}, 2, true},
		"many at rest":            {slices.Repeat([]float64{0.05}, 18), 2, false},
		"many share two cores":    {slices.Repeat([]float64{0.11}, 18), 2, true},
		"many on a large machine": {slices.Repeat([]float64{0.11}, 18), 16, false},
	} {
		if got := areBusy(c.used, c.cores); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
