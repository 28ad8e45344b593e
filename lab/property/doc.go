// Package property runs property tests on the same examples every time, so that a result depends only on the code.
// RAPID_SEED or -rapid.seed chooses other examples.
package property
