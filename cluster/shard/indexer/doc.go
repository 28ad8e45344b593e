// Package indexer keeps a node's search index up to date with its replicas, and rebuilds it from their records. Start
// reading at [Indexer].
//
// It knows a replica only as a [Source]: a store, a visible index and a lifetime. It does not know about raft or about
// other nodes.
package indexer
