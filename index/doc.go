// Package index turns fields into matches. It is the only package that imports
// bleve, and it knows nothing of FHIR, of storage or of raft.
//
// Two ways of finding live here:
//
//   - Postings. A Profile declares composites; Profile.Postings makes a document's
//     keys, Query.Plan turns conjunctions into contiguous scans over them. Both
//     are pure: storage keeps the keys and iterates.
//   - The Engine, one per node, for what is open-ended. It is fed what is visible, beside the write path, and keeps in a queue
//     what bleve does not have yet. A search is Begin, then views, then an Append of what the engine lacks of them, then
//     Reading.Candidates. So it misses nothing, and its answer is all of one position.
//
// Both find candidates. Query.Matches, and then Query.Check on the document as it
// is at the visible index, decide; so an answer is the same by whichever way it
// was found, and a stale candidate is never a hit.
//
// Fold, Sound, Nicknames and the similarities are how values are made above the
// log and how the few candidates are scored. All of it but the Engine is without
// state, clock or goroutine and safe for concurrent use.
package index
