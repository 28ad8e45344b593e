// Package memconn provides an in-memory listener for HTTP servers in a testing/synctest bubble.
//
// It corrects the read deadlines of gRPC's bufconn, which net/http uses to interrupt a read after each response. bufconn
// applies a deadline from a timer, which may fire after the deadline was cleared and so cancel the next request. Its
// timeout error is also one that crypto/tls treats as permanent.
package memconn
