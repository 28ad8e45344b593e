// Package rest holds the conventions of the services that follow plain FHIR REST: server-assigned IDs, If-Match on every
// update, patients and organisations named by identifier, and errors that have only an issue type.
package rest
