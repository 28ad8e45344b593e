// Command racetimers writes a build overlay that keeps the race detector from crashing in testing/synctest bubbles.
//
//	go test -race -overlay "$(go run ./lab/racetimers "$(mktemp -d)")" ./consensus/...
//
// Go 1.27 runs all timers of a bubble in one context of the race detector, which only one thread may use at a time.
// But a timer that is already due is run by the goroutine that sets or reads it, on any thread. When two do so at once,
// the detector's state is corrupted, and the test ends with SIGSEGV or "ThreadSanitizer: CHECK failed".
//
// With the overlay, such a timer uses its processor's context, as timers outside a bubble do. The overlay can be removed
// once the test in testdata/crash passes without it.
package main
