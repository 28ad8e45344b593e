// Package sandbox serves the routes under /sandbox/v1, which seed and reset a sandbox, advance its clock, issue tokens
// and inject faults. They are mounted only by `vertebra dev`.
//
// Requests and responses are JSON. Unknown and duplicate fields are errors, so that a typo in a test is noticed. An
// error has the form {"error":"..."} and names the field. Its status is 400 for an invalid request, and 503 if the
// cluster is unavailable.
//
// Seed data passes through each service's own rules, and is readable and searchable on every node when the request
// returns. The package does not log.
package sandbox
