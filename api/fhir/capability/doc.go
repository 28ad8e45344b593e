// Package capability generates the CapabilityStatement of a FHIR service from the service's routes.
//
// A service is a FHIR service if its prefix ends in /FHIR/R4 or /STU3. The method and path of each route determine a
// resource interaction or an operation, and the fields of a search request determine the search parameters. A service
// declares the remaining fields in [Details].
package capability
