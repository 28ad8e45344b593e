// Package schema holds HL7's definitions of FHIR R4 and STU3 as tables: every type, with the name, type, cardinality
// and required codes of each of its elements.
//
// Package xml uses the tables to convert between JSON and XML, and package validate to check resources. The command in
// internal/generate writes them. They are static data that costs nothing at start-up. Callers must not modify them, so
// they are safe for concurrent use.
package schema
