// Package index is the language in which services describe documents and queries. It has no knowledge of FHIR, storage,
// raft or bleve, and is stateless and safe for concurrent use.
//
// It serves two kinds of index:
//
//   - Composite indexes serve predefined lookups. A [Profile] declares them, [Profile.Postings] computes a document's
//     entries, and [Query.Plan] turns a query into range scans. Package storage stores and scans the entries.
//   - An inverted index serves open-ended queries. [Profile.TermsOfValue] computes a document's terms, and
//     [Profile.Requirements] turns a query into the terms that a match must have. Package engine stores and finds them.
//
// Both kinds return only candidates. [Query.Matches] and Query.Check then test the document at the visible index, so
// results do not depend on the index used and stale candidates are discarded.
//
// [Fold], [PhoneticCodes], [Nicknames] and the similarity functions normalise values before they are proposed, and score
// candidates.
package index
