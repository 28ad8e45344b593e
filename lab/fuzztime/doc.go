// Command fuzztime writes a build overlay that keeps a fuzz target from failing because its time is up.
//
//	go test -overlay "$(go run ./lab/fuzztime "$(mktemp -d)")" -fuzz FuzzDecode -fuzztime 10s ./storage/lz
//
// Go 1.26 ignores the error of an expired -fuzztime only if the workers' context has the same error. That context ends
// slightly later, so on a busy machine a target that has found nothing can fail with "context deadline exceeded".
//
// With the overlay, the coordinator waits for the workers' context. The overlay can be removed once the function stop in
// Go's internal/fuzz also ignores the error of the parent context.
package main
