// Package testenv provides shared test settings, the built program and a way to wait for a condition.
//
// By default every kind of test runs at a small size and needs nothing outside the repository. Setting
// VERTEBRA_LONG_TESTS=1 runs the campaigns at full size, and VERTEBRA_EXTERNAL names a directory with further cases and
// examples. docs/development/testing.md describes both.
package testenv
