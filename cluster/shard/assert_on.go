//go:build simulation

package shard

// Asserts says whether invariants are asserted.
const Asserts = true
