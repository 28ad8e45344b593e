// Package readtrace records what happened while a client's read or write was served: whether it needed another data
// centre, and how long it waited for each [Cause].
//
// A trace travels in the context, past the layers between a request and its shards. Background work has none. A trace
// never changes the result of a request, and holds nothing about patients.
package readtrace
