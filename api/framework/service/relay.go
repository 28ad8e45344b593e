package service

import "net/http"

// Relay is the part of an HTTPCall that a service needs in order to pass the request on to another server.
type Relay interface {
	// Incoming returns the request, which must not be modified. Read its body through HTTPCall.Upload.
	Incoming() *http.Request
	// Describe sets the operation and request ID of the audit entry, and whether the request may change data.
	Describe(operation, requestID string, changes bool)
	// Detach returns the request's admission permit and lifts its deadline, so that waiting for another server takes
	// no capacity from other requests. From then on the service must limit time and concurrency itself, and the
	// metrics attribute the response to the other server, unless the node has an internal error.
	Detach()
	// Begin writes the audit entry and then sends the status and headers. It sends nothing if the entry cannot be
	// written. If the handler fails after Begin has succeeded, the response is aborted.
	Begin(status int, header http.Header) error
	// Write sends part of the body at once. It fails if the client stops reading.
	Write(p []byte) (int, error)
}
