// Package quality tracks data quality issues in patients' records, lists them for practices, and notifies subscribers
// of serious ones. See docs/services/data-quality.md.
//
// A patient's issues are written atomically with the Patient. Possible duplicates require a search, and are updated
// asynchronously as DESIGN.md describes.
//
// Client errors have the type *fhir.Issue.
package quality
