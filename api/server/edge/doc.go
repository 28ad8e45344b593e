// Package edge is the way of every call, whichever service it is for: HTTP and gRPC in, the caller, limits, the access log, and
// errors out. It knows services by package api's list alone.
//
// The contract:
//   - One path for every call, whichever way it came in: served.Serve identifies the
//     caller, limits, sets the deadline, runs the operation, measures, and turns
//     an error into an answer. It stands inside the service's methods and not in
//     a gRPC interceptor, since grpc-gateway calls a service in process without
//     any interceptor.
//   - What a service may ask of a call (read, search, decide) is written once over the
//     small interfaces Cluster and View.
//   - Every error is turned into HTTP status, gRPC code and OperationOutcome by
//     one table, in errors.go. Nothing a client sends can panic the process.
//   - Every answer repeats X-Request-ID and X-Correlation-ID; what is bounded is
//     listed in Limits.
//   - No log line, metric label or error text of this package carries an NHS
//     number, a name, or anything else of a body, path or query.
//
// DESIGN.md has the decisions.
package edge
