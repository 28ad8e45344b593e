// Package summaries implements the summary care record: one summary per patient, the patient's permission to view it,
// and privacy alerts. docs/services/summaries.md describes the API, whose error texts match the national service's.
//
// The Parse functions validate a request before any record is read. The rules that follow are pure functions of one
// shard. Client errors are *fhir.Issue. DESIGN.md explains how merged NHS numbers and late uploads are handled.
package summaries
