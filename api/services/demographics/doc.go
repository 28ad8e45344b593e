// Package demographics reads, searches for, updates and creates patients. It follows the public PDS FHIR API, including
// its error texts. See docs/services/demographics.md for the API and DESIGN.md for the protocols that span shards.
//
// The handlers supply the time and random IDs to rules, which are pure functions of a request and a view of one shard.
// A rule returns an *fhir.Issue for a client error, and a *people.SupersededError if it must run again for the
// surviving NHS number. Creating and merging patients use further errors, documented with each step.
package demographics
