// Package synthea loads a folder of FHIR R4 files, as the Synthea patient generator writes them, into a sandbox.
//
// [Load] reads the files twice, so their order does not matter. The first pass loads the Patients. The second converts
// activity to submitted lines and Immunizations to vaccination records, which the services validate as usual.
//
// Guarantees:
//
//   - A record is sent only if its Patient was accepted. Two IDs can have the same test number, and the records of the
//     rejected patient must not reach the other one.
//   - No clinical fact is invented. A mandatory field that Synthea omits is marked as unknown.
//   - Every resource is counted once, as loaded or as skipped.
//   - Files are streamed. Memory holds a batch of each kind, and the identifying details of each patient.
package synthea
