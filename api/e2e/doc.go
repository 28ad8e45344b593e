// Package e2e tests the services together with the server, through HTTP and gRPC. The tests run on a real node or on
// the in-memory cluster of package apitest. Tests of a single service's rules are in that service's folder.
package e2e
