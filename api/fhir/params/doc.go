// Package params parses the values of FHIR search parameters. It reports invalid input with a boolean, because each
// service has its own error texts.
package params
