package testenv

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
	"time"
)

// HangTimeout is how long a test waits for something that must happen before it reports a hang. It is far longer than a
// heavily loaded machine needs, so it is not a performance limit.
const HangTimeout = 2 * time.Minute

// Eventually polls done until it returns true, and fails the test after HangTimeout. The failure message includes the
// description. The interval between polls is a tenth of the time waited so far, so a long wait uses little CPU.
func Eventually(t testing.TB, description string, done func() bool) {
	t.Helper()
	for start := time.Now(); !done(); {
		waited := time.Since(start)
		if waited > HangTimeout {
			t.Fatalf("still waiting after %v: %s", HangTimeout, description)
		}
		time.Sleep(min(max(waited/10, 2*time.Millisecond), time.Second))
	}
}

// SetParallel raises the default of go test's -parallel flag to n. Call it in the TestMain of a package whose tests
// spend most of their time waiting, before the flags are parsed. A value on the command line takes precedence.
func SetParallel(n int) {
	_ = flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))) // the flag exists in every test binary
}
