package testenv

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// fatalRecorder records a call of Fatalf instead of failing the test.
type fatalRecorder struct {
	testing.TB
	failed bool
}

func (r *fatalRecorder) Fatalf(string, ...any) {
	r.failed = true
	runtime.Goexit()
}

func TestEventually(t *testing.T) {
	for _, holdsAfter := range []time.Duration{0, time.Second, time.Minute, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			recorder, start, polls := &fatalRecorder{TB: t}, time.Now(), 0
			done := make(chan struct{})
			go func() {
				defer close(done)
				Eventually(recorder, "the condition", func() bool { polls++; return time.Since(start) >= holdsAfter })
			}()
			<-done
			took, want := time.Since(start), min(holdsAfter, HangTimeout)
			if recorder.failed != (holdsAfter > HangTimeout) || took < want || took > want+want/10 || polls > 200 {
				t.Errorf("condition after %v: failed %v after %v and %d polls", holdsAfter, recorder.failed, took, polls)
			}
		})
	}
}
