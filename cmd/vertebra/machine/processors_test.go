package machine

import (
	"runtime"
	"testing"
)

func TestCoresLimitTheProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for variable, want := range map[string]int{"": 1 + spareProcessors, "64": 64} {
		t.Setenv("GOMAXPROCS", variable)
		runtime.GOMAXPROCS(64)
		if cores := SetProcessors(1); cores != 1 || runtime.GOMAXPROCS(0) != want {
			t.Errorf("GOMAXPROCS=%s: %d cores and %d processors, want 1 and %d", variable, cores, runtime.GOMAXPROCS(0), want)
		}
	}
}
