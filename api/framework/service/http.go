package service

import (
	"context"
	"io"
	"net/url"

	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// HTTPServer is a service that answers HTTP itself: its bodies are as large as clients like, and pass through piece by piece. The
// edge finds the route, applies limits, writes the access down before the first byte of an answer, and answers errors.
type HTTPServer interface {
	Routes() []Route
	// Refusal is how an error is answered. text is what the edge says of it, and id finds the line about it in the log.
	Refusal(sent Sent, err error, status int, text, id string) (body []byte, contentType string)
}

// Route is one operation of such a service.
type Route struct {
	// Name and Writes are as in Operation.
	Name   string
	Writes bool
	// Methods are those that the path takes.
	Methods []string
	// Path is behind the service's prefix and the slash that follows it. It is matched element by element; "*" stands for
	// anything, and what it stood for is among HTTPCall.Arguments.
	Path string
	// Streams: the operation takes as long as its bodies do.
	Streams bool
	// Admit identifies the caller, a zero one where anybody may call, and returns what answers. A caller with an error is one
	// that is refused.
	Admit func(ctx context.Context, c HTTPCall) (access.Caller, func(context.Context) error, error)
}

// HTTPCall is one call of such a service, for the goroutine that answers it.
type HTTPCall interface {
	Method() string
	Path() string
	Arguments() []string
	Query() url.Values
	RawQuery() string
	// Origin is what the addresses begin with at which the client reaches the cluster: the public one, or else the request's.
	Origin() string
	// Header returns the first value of a header, or "". Headers are all of them, by the names of net/http.
	Header(name string) string
	Headers() map[string][]string

	// Admitted identifies the caller by its token, and refuses it as Edge.Serve does for the route's operation.
	Admitted(context.Context) (access.Caller, error)
	// Explain says in the audit log what the call was for.
	Explain(reason string)
	// About notes that the answer tells of a person, and Shows that it shows the records of another service: the access is one to
	// that.
	About(record.Subject)
	Shows(service string)

	// Upload is the body. It has one of the node's places for uploads until done is called. tooLong is the error of a body of more
	// than so many bytes.
	Upload(most int64, tooLong error) (body io.Reader, done func(), err error)
	// Download takes one of the node's places for downloads until done is called.
	Download() (done func(), err error)
	// Moving gives the client more time: a piece has gone through.
	Moving()

	// Set sets a header of the answer.
	Set(name, value string)
	// Answer answers with all of a body.
	Answer(status int, contentType string, body []byte)
	// Begin begins an answer whose body is then written. An error after that cuts it off.
	Begin(status int) io.Writer
}
