// Package edge serves service.Module values over HTTP and gRPC. It authenticates callers, applies limits and deadlines,
// writes the audit log and renders errors, in the same way for every service and both protocols.
//
// No request can crash the process, and [Limits] bounds the resources that clients can use. No log line, metric label
// or error text of this package contains any part of a request's body, path or query.
//
// DESIGN.md explains the design.
package edge
