package call

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

// Demographics is where the FHIR services about people answer.
const Demographics = "/personal-demographics/FHIR/R4"

// maxAnswerBytes bounds a usual answer: fifty people.
const maxAnswerBytes = 8 << 20

// Request is one request.
type Request struct {
	Method string
	// Path has the query, too.
	Path string
	// ID makes it the same request when it is sent again; without, each sending is one of its own.
	ID     string
	Header http.Header
	Body   []byte
}

// New returns a request that may be sent again.
func New(method, path string) Request {
	return Request{Method: method, Path: path, ID: uuid.NewString(), Header: http.Header{}}
}

// Patch returns a change of a person, for the version that it was made for.
func Patch(number, version string, body []byte) Request {
	r := New(http.MethodPatch, Demographics+"/Patient/"+number)
	r.Header, r.Body = http.Header{"If-Match": {`W/"` + version + `"`}, "Content-Type": {"application/json-patch+json"}}, body
	return r
}

// Answer is what a client sees of an answer; its zero value is none.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// Settled reports whether the service has dealt with the request. After a time-out, a refusal for want of room or a
// failure of the service it is open what became of it.
func (a Answer) Settled() bool {
	return a.Status != 0 && a.Status != http.StatusRequestTimeout && a.Status != http.StatusTooManyRequests && a.Status < http.StatusInternalServerError
}

// Version is the ETag's, 0 without one.
func (a Answer) Version() uint64 {
	version, err := strconv.ParseUint(strings.Trim(a.Header.Get("ETag"), `W/"`), 10, 64)
	if err != nil {
		return 0
	}
	return version
}

// NoAge is the age of an answer that has none.
const NoAge = time.Duration(-1)

// Age is how old the answer says that it is.
func (a Answer) Age() time.Duration {
	seconds, err := strconv.ParseUint(a.Header.Get("Age"), 10, 31)
	if err != nil {
		return NoAge
	}
	return time.Duration(seconds) * time.Second
}

// Code is the first of an OperationOutcome, which is one of few; "" for none.
func (a Answer) Code() string {
	code := gjson.GetBytes(a.Body, "issue.0.details.coding.0.code").Str
	if len(code) > 48 {
		return ""
	}
	return code
}

// Found returns the resource with an id that a searchset holds.
func Found(body []byte, id string) (resource gjson.Result, ok bool) {
	gjson.GetBytes(body, "entry").ForEach(func(_, entry gjson.Result) bool {
		resource = entry.Get("resource")
		ok = resource.Get("id").Str == id
		return !ok
	})
	return resource, ok
}

// Client is one caller.
type Client struct {
	// Header identifies the caller. A request's own header goes before it.
	Header http.Header
	// Reuse has all answers share a buffer: a body is good until the next call then, and one goroutine calls.
	Reuse bool
	// MaxAnswer is how many bytes of an answer are read.
	MaxAnswer int64
	http      http.Client
	buffer    bytes.Buffer
}

// mostIdle connections to a node are kept: a caller has no more goroutines.
const mostIdle = 8

// NewClient returns a client. It waits so long for an answer, or with 0 as long as the context lets it.
func NewClient(who http.Header, patience time.Duration) *Client {
	return &Client{Header: who, MaxAnswer: maxAnswerBytes, http: http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: mostIdle, DisableCompression: true}}}
}

// DialBy has the client connect by a function instead of TCP. It is called before the first request.
func (c *Client) DialBy(dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	c.http.Transport.(*http.Transport).DialContext = dial
}

// Close closes the connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Send sends a request once to an address, host:port. net/http repeats by itself only what has not reached the node,
// and reads, when a kept connection breaks before the answer begins: such a call is one slow call.
func (c *Client) Send(ctx context.Context, address string, r Request) (Answer, error) {
	request, err := http.NewRequestWithContext(ctx, r.Method, "http://"+address+r.Path, bytes.NewReader(r.Body))
	if err != nil {
		return Answer{}, withoutURL(err)
	}
	if r.ID == "" {
		r.ID = uuid.NewString()
	}
	for _, header := range []http.Header{c.Header, r.Header, {"X-Request-Id": {r.ID}}} {
		for name, values := range header {
			request.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
	response, err := c.http.Do(request)
	if err != nil {
		return Answer{}, withoutURL(err)
	}
	defer response.Body.Close()
	buffer := &c.buffer
	if !c.Reuse {
		buffer = &bytes.Buffer{}
	}
	buffer.Reset()
	if _, err := buffer.ReadFrom(io.LimitReader(response.Body, c.MaxAnswer)); err != nil {
		return Answer{}, fmt.Errorf("bench: answer cut off: %w", err)
	}
	return Answer{Status: response.StatusCode, Header: response.Header, Body: buffer.Bytes()}, nil
}

// withoutURL takes the URL out of an error.
func withoutURL(err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		return fmt.Errorf("bench: %s: %w", strings.ToUpper(wrapped.Op), wrapped.Err)
	}
	return errors.New("bench: the request cannot be made")
}
