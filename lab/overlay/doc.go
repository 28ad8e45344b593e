// Package overlay writes build overlays that change the standard library for one run of the tests. The Go installation
// is not modified.
package overlay
