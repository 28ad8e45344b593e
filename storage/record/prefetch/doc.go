// Package prefetch lets an operation say which records it expects to read, so that a node without a replica fetches
// those instead of all the subject's records.
//
// A hint never changes the result of a read. A record that it omits at most costs another round trip. Hints
// therefore travel in the context, past the layers between a service and its shard.
package prefetch
