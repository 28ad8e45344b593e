// Package preferences implements the national data opt-out, which records whether a patient's confidential data may be
// used beyond their own care. docs/services/opt-out.md describes the FHIR STU3 API and the bulk check.
//
// A patient has at most one Consent for each NHS number, and need not be known to demographics. It is never deleted,
// and every version is kept. Only the status "active" is an opt-out. The ID is chosen to hash to the patient's slot, so
// one transaction creates both the Consent and the record that maps its ID to the patient.
//
// After a merge, an opt-out under any of the patient's numbers applies. It stays under its own number, and so survives
// if the merge is undone. A PUT that allows sharing ends the older opt-outs under all the numbers. An opt-out that was
// ended by a request for another number is restored when the two are separated.
//
// The bulk check reports the opt-outs as of the file's arrival, so local replicas can serve it. Asking each patient's
// leader across data centres would take too long for a large file.
package preferences
