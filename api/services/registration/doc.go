// Package registration registers patients with a GP practice. An application and the transfer of the record that follows
// it are each a FHIR Task, stored with the patient.
//
// A Task stays under the NHS number that it was sent for, so an unmerge moves nothing. A transaction covers one number.
// For a merged patient, two kinds of step therefore follow it (see package ordering): cancelling the applications
// under the other numbers, and changing the surviving Patient when an application is completed.
//
// Earlier releases wrote every change under the surviving number, with the same ID. Readers therefore take the highest
// version that any of the patient's numbers has, and the next version is stored beside that one.
//
// A Task says where a patient lives, so nothing about a restricted patient is returned, counted or delivered.
package registration
