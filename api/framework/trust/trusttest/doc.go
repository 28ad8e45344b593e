// Package trusttest issues certificates and revocation lists for tests. Its functions panic on an error, which only a
// mistake in a test can cause.
package trusttest
