// Package immunisations keeps vaccination records: one FHIR R4 Immunization for each dose, with the
// person who had it (contract immunisations.md).
//
// Contract: [Service] declares the service and [Serve] returns its operations. Records arrive in
// three ways: over the service's own interface, from `vertebra load`, and in published messages
// of the event vaccinations-1. All three pass the same validation. Rules are pure functions of a
// record.Reader and the request. An error for the client is an *fhir.Issue; any other error is a
// fault of the cluster or of what is stored. Everything is safe for concurrent use.
package immunisations
