// Package engine is a node's inverted index for open-ended queries. It is the only package that imports bleve. Package
// index defines its documents, terms and queries, so a service needs no engine.
//
// The [Engine] receives visible changes asynchronously, and queues them until bleve has indexed them. To search, call
// Begin, open views of the shards, Append any changes that the engine lacks, and call [Searcher.Candidates]. The
// candidates are then complete for those views.
package engine
