package harness

import (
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
