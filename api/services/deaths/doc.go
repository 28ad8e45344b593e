// Package deaths matches registrars' events to patients, and records each death in the Patient. Unmatched and doubtful
// registrations wait in a work list for the national back office. See docs/services/deaths.md.
//
// A registration and its patient are in different shards, and DESIGN.md describes how they stay consistent. The
// demographics service owns the Patient, which this package changes through [People].
//
// Client errors have the type *fhir.Issue.
package deaths
