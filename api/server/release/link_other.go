//go:build !linux

package release

// linkedStatically is false, because only the build for Linux is linked statically.
func linkedStatically() bool { return false }
