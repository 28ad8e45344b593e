// Package deaths takes registrars' events, finds the person that each is about, and records the death in that person's record.
// A registration that matches no one, or whose match is in doubt, waits in a work list for the national back office.
//
// A registration and its person are in different shards. DESIGN.md says how the two are kept in step. The person's record
// belongs to demographics, and is changed through [People].
//
// Everything is safe for concurrent use. An error for the client is an *fhir.Issue.
package deaths
