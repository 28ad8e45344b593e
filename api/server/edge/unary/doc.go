// Package unary is a fast path for small unary gRPC calls. It bypasses gRPC's transport on connections that a
// grpc.Server otherwise owns.
//
// A call is direct if it is ordinary, and its headers and whole message arrive together. It then needs no stream
// object, receive queue or writer goroutine: a worker runs the method and writes the response with one system call. All
// other frames go to the grpc.Server, which also handles the handshake, keepalive and shutdown. Clients and methods see
// the same behaviour on both paths.
//
// DESIGN.md explains how the two paths share a connection.
package unary
