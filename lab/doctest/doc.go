// Package doctest reads the manual for tests. Its own tests run the manual's examples against the built program, and
// skip under go test -short.
package doctest
