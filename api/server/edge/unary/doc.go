// Package unary answers small unary gRPC calls without gRPC's transport, on connections that gRPC's server keeps.
//
// A call is direct if its header and its whole message arrive together and nothing about it is unusual. It then has no
// stream object, no receive queue and no writing goroutine: a worker runs the method and writes the answer with one
// system call. Every other frame goes on to gRPC's server, which also does the handshake, keepalive and shutdown. A
// client cannot tell which of the two answered, and a method sees the same context.
//
// The package knows no service. DESIGN.md says how the two share a connection.
package unary
