// Package quality knows what is wrong with each person's record, lists it for practices, and tells subscribers of serious issues
// (contract deaths-and-data-quality.md, section 4).
//
// Beside each Patient stands a record of its issues, which is written in the same mutation. Only possible duplicates take a search,
// and are noted afterwards. DESIGN.md has both.
//
// Everything is safe for concurrent use. An error for the client is an *fhir.Issue.
package quality
