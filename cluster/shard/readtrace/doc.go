// Package readtrace records what happened while a client's read was served, so that the server can count the reads that
// waited for another data centre.
//
// A trace travels in the context, past the layers between a request and its shards. Writes and background work have none.
// A trace never changes the result of a read.
package readtrace
