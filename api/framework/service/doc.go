// Package service defines what a service declares to the server, and what the server provides in return.
//
// A service is a function from an [Env] to a [Module]. Each operation in its .proto file is one call of [Server.Serve],
// which authenticates, limits and audits the request and passes a [Call] to the handler. Data is read and written
// through the Call or a [Store], in transactions from package txn.
//
// Services do not import each other. They cooperate through [Hooks] and the small interfaces in this package, which
// package api connects. docs/development/services.md has a complete example.
package service
