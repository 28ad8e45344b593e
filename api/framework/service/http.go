package service

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// Route is an operation of a service that streams its HTTP bodies. The server routes the request, applies limits,
// writes the audit entry before the first byte of the response, and renders errors.
type Route struct {
	// Name and Writes are as in Operation.
	Name    string
	Writes  bool
	Methods []string
	// Path is relative to the service's prefix, without a leading slash. A "*" matches any one segment.
	Path string
	// If set, Match selects the route's requests. Methods and Path then only describe it, and Admit checks the method.
	Match func(*http.Request) bool
	// OpenData omits the audit entry, for public data that concerns no patient. Anonymous clients could otherwise fill
	// the audit log.
	OpenData bool
	// Streams exempts the operation from the request timeout, because its duration depends on the size of its bodies.
	Streams bool
	// Admit authenticates the caller and returns the handler. The caller is zero on a public route. A caller that is
	// returned with an error is audited as rejected.
	Admit func(ctx context.Context, c HTTPCall) (access.Caller, func(context.Context) error, error)
}

// HTTPCall is a request to a Route. It is not safe for concurrent use.
type HTTPCall interface {
	Request() HTTPRequest
	Response() HTTPResponse
	Audit() AuditEntry
	// AuditAs attributes the request to another service, whose records the response discloses.
	AuditAs(service string)
	// Authorise authenticates the caller's token and applies the default checks of Server.Serve.
	Authorise(context.Context) (access.Caller, error)
	// Identify only authenticates the caller's token.
	Identify(context.Context) (access.Caller, error)
	// Relay returns the methods for passing the request on to another server.
	Relay() Relay
	// Upload returns the request body, and holds one of the node's upload slots until done is called. A body of more
	// than maxBytes fails with tooLong. No caller can take all the slots, and neither can a recipient, which may be "".
	Upload(recipient string, maxBytes int64, tooLong error) (body io.Reader, done func(), err error)
	// Download holds one of the node's download slots until done is called.
	Download() (done func(), err error)
	// ExtendDeadline gives the client more time. Call it whenever a transfer has made progress.
	ExtendDeadline()
}

// HTTPRequest gives access to the URL and headers of an HTTPCall, and to reads that obey those headers.
type HTTPRequest interface {
	Method() string
	Path() string
	// Arguments returns the path segments that matched the route's wildcards.
	Arguments() []string
	Query() url.Values
	RawQuery() string
	// Origin returns the cluster's public URL if one is configured, and otherwise the origin of the request.
	Origin() string
	// Header returns the first value of a header, or "".
	Header(name string) string
	// Headers returns all headers by their canonical names.
	Headers() map[string][]string
	// View is like Store.View, but accepts data as old as the request's Cache-Control allows, and then sets Age.
	View(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error
}

// HTTPResponse sends the response to an HTTPCall.
type HTTPResponse interface {
	SetHeader(name, value string)
	// Send sends a complete response.
	Send(status int, contentType string, body []byte)
	// Stream sends the headers and returns the writer for the body. If the handler then fails, the response is aborted.
	Stream(status int) io.Writer
}

// MatchPath returns a [Route.Match] function that looks only at the path of a request.
func MatchPath(matches func(path string) bool) func(*http.Request) bool {
	return func(r *http.Request) bool { return matches(r.URL.Path) }
}
