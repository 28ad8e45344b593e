// Package openapi describes a node's HTTP API as Swagger 2.0 and OpenAPI 3.0.
//
// Both documents combine three sources:
//   - The .proto files supply routes, parameters and comments. A new route appears automatically, with FHIR JSON bodies
//     and bearer authentication.
//   - One YAML file per service adds media types, headers, schemas, plain HTTP routes and examples. The types in
//     service.go define its format.
//   - Package schema supplies the fields of the FHIR resources that those files name.
//
// An operation's success statuses come from its examples, so the test that sends the examples also checks the statuses.
// A file's examples must work in order on a new sandbox.
package openapi
