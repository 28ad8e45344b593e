// Command yields writes a build overlay that makes goroutines yield at random around mutex and channel operations.
//
// The operating system can suspend a thread at any instruction, but rarely does, so a test that depends on the order of
// goroutines may fail only once in hundreds of runs. With the overlay, it fails far more often:
//
//	go test -overlay "$(go run ./lab/yields "$(mktemp -d)")" -count 50 ./consensus/...
//
// The argument is the directory for the overlay. The Go installation is not modified.
package main
