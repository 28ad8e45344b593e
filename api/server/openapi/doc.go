// Package openapi describes the HTTP interface of a node, as Swagger 2.0 and as OpenAPI 3.0.
//
// Both documents have two sources:
//   - What the .proto files generate: routes, their parameters and their comments. A new route is in both documents by that
//     alone, as FHIR JSON behind a bearer token.
//   - A file for each service in the folder services, with what a .proto file cannot say: media types, headers, schemas,
//     routes that are plain HTTP, and examples. service.go has its form.
//
// The statuses of an operation are those of its examples, so a test that sends the examples has checked them. The examples
// of a file work on a new sandbox, in the order in which they stand.
package openapi
