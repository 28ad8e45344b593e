// Package message converts between FHIR R4 and the commands and results of package prescriptions.
//
// Its functions are pure and safe for concurrent use, and their work is bounded by the size of the input. A parser
// checks everything that does not depend on stored data, and returns its errors as *fhir.Issue. ReadBundle and
// ReadRelease parse only enough to authorise the caller, because that check comes first.
//
// The IDs in a response come from NameUUID, so that a retry gets the same response.
package message
