//go:build simulation

package shard

// Asserts reports whether invariant checks are compiled in.
const Asserts = true
