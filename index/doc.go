// Package index finds records by their field values. It is the only package that imports bleve, and it has no knowledge
// of FHIR, storage or raft.
//
// It provides two kinds of index:
//
//   - Composite indexes serve predefined lookups. A [Profile] declares them, [Profile.Postings] computes a document's
//     entries, and [Query.Plan] turns a query into range scans. Both functions are pure; package storage stores and
//     scans the entries.
//   - The [Engine], one per node, is an inverted index for open-ended queries. It receives visible changes
//     asynchronously and queues them until bleve has indexed them. To search, call Begin, open views of the shards,
//     Append any changes that the engine lacks, and call [Searcher.Candidates]. The candidates are then complete for
//     those views.
//
// Both kinds return only candidates. [Query.Matches] and Query.Check then test the document at the visible index, so
// results do not depend on the index used and stale candidates are discarded.
//
// [Fold], [PhoneticCodes], [Nicknames] and the similarity functions normalise values before they are proposed, and score
// candidates. Everything except the Engine is stateless and safe for concurrent use.
package index
