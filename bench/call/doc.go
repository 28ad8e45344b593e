// Package call is the HTTP client of the benchmarks.
//
//   - A [Client] represents one caller and has its own connections. It is safe for concurrent use unless Reuse is set.
//   - A request with an ID is idempotent. A retry on any node returns the outcome of the attempt that took effect.
//   - Errors never contain the URL, which may hold NHS numbers and names.
package call
