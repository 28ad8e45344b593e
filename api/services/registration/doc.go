// Package registration registers patients with a GP practice. An application and the transfer of the record that follows
// it are each a FHIR Task, stored with the patient.
//
// Completing an application changes the Patient, the application and the transfer in one transaction. For that to hold
// after a merge, every change is written under the surviving NHS number: a Task under a merged number never changes
// there, and its next version is stored under the survivor with the same ID. Readers take the highest version that any
// of the patient's numbers has.
//
// A Task says where a patient lives, so nothing about a restricted patient is returned, counted or delivered.
package registration
