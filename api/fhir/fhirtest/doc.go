// Package fhirtest damages valid FHIR resources, for property tests of the services that accept them.
//
// It is an oracle for package validate and must stay independent of it and of the tables in package schema. It knows
// that a change makes a resource invalid from the change alone: a field of a valid resource cannot become null or take
// another JSON type, whatever its definition is. A few short lists, written from the FHIR specification, cover codes
// and mandatory fields.
package fhirtest
