// Platforms checks that the program's source is valid for other systems, without cgo:
//
//	go run ./lab/platforms darwin/arm64 linux/arm64
//
// It type-checks the program and all its dependencies, which finds what a cross-compilation would find in Go code, in a
// tenth of the time.
package main
