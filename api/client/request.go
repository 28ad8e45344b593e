package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"golang.org/x/net/http/httpguts"
)

const headerRequestID = "X-Request-Id"

// Request is a request to any operation of the HTTP API.
type Request struct {
	// Method defaults to GET.
	Method string
	// Path starts with a slash, is not escaped, and has no query.
	Path  string
	Query url.Values
	// Header overrides the defaults: a new UUID in X-Request-ID and X-Correlation-ID, and the Content-Type
	// application/fhir+json.
	Header http.Header
	Body   []byte
	// If set, NHSNumber routes the request to the patient's shard. It affects only speed.
	NHSNumber string
	// Idempotent declares that the server applies this write once if it is repeated with the same request ID. Any other
	// write is retried only if it was never sent or its token was rejected.
	Idempotent bool
}

// Option changes a request before it is sent. The request's Header is not nil.
type Option func(*Request)

// WithHeader sets a request header.
func WithHeader(name, value string) Option {
	return func(r *Request) { r.Header.Set(name, value) }
}

// WithRequestID sets the request ID, which must be a UUID. Use it to repeat a write after ErrOutcomeUnknown or after
// your program restarts.
func WithRequestID(id string) Option { return WithHeader(headerRequestID, id) }

// WithMaxAge lets a read return data that is stale by at most age, rounded down to seconds. Reads are otherwise
// linearizable.
func WithMaxAge(age time.Duration) Option {
	seconds := fmt.Sprint(int64(max(age, 0) / time.Second))
	return WithHeader("Vertebra-Max-Age", seconds)
}

// Response is a complete HTTP response.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// Version returns the resource's version from the ETag header, such as "3", or "" if it has none.
func (r *Response) Version() string {
	return strings.Trim(strings.TrimPrefix(r.Header.Get("ETag"), "W/"), `"`)
}

// ID returns the ID of the resource that was created or read, from the Location header or else from the body.
func (r *Response) ID() string {
	if location, _, _ := strings.Cut(r.Header.Get("Location"), "/_history/"); location != "" {
		return location[strings.LastIndex(location, "/")+1:]
	}
	return gjson.GetBytes(r.Body, "id").Str
}

// Do sends a request, with sign-in, routing and retries. It returns an *Error unless the status is 2xx.
func (c *Client) Do(ctx context.Context, req Request, opts ...Option) (*Response, error) {
	req, err := req.prepare(c.session.credentials.Header, opts)
	if err != nil {
		return nil, err
	}
	return c.pool.run(ctx, &call{req: req, session: c.session})
}

// post sends a write that the server deduplicates by its request ID.
func (c *Client) post(ctx context.Context, path, nhsNumber string, body []byte, opts []Option) (*Response, error) {
	req := Request{Method: http.MethodPost, Path: path, Body: body, NHSNumber: nhsNumber, Idempotent: true}
	return c.Do(ctx, req, opts...)
}

// doItem sends a request for the resource with an ID below req.Path.
func (c *Client) doItem(ctx context.Context, id string, req Request, opts []Option) (*Response, error) {
	if err := checkID(id); err != nil {
		return nil, err
	}
	req.Path += "/" + id
	return c.Do(ctx, req, opts...)
}

// checkID rejects an ID that is not one path segment, because it would address another resource.
func checkID(id string) error {
	if strings.Trim(id, ".") == "" || strings.Contains(id, "/") {
		return fmt.Errorf("%w: the ID is empty or is a path", ErrInvalid)
	}
	return nil
}

// prepare returns a validated copy of r with the caller's headers, the options and the defaults.
func (r Request) prepare(caller http.Header, opts []Option) (Request, error) {
	header := make(http.Header, len(caller)+len(r.Header)+4)
	for _, h := range []http.Header{caller, r.Header} {
		for name, values := range h {
			header[http.CanonicalHeaderKey(name)] = slices.Clip(values) // so that Add copies them
		}
	}
	r.Header, r.Method = header, cmp.Or(r.Method, http.MethodGet)
	for _, opt := range opts {
		opt(&r)
	}
	setDefault := func(name, value string) {
		if len(r.Header.Values(name)) == 0 {
			r.Header.Set(name, value)
		}
	}
	setDefault(headerRequestID, uuid.NewString())
	setDefault("X-Correlation-Id", r.Header.Get(headerRequestID))
	if len(r.Body) > 0 {
		setDefault("Content-Type", "application/fhir+json")
	}
	if err := r.validate(); err != nil {
		return r, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return r, nil
}

func (r Request) validate() error {
	// Some services accept other request IDs, but do not deduplicate by them.
	if id := r.Header.Get(headerRequestID); len(id) != 36 || uuid.Validate(id) != nil {
		return errors.New("the request ID is not a UUID")
	}
	if !strings.HasPrefix(r.Path, "/") || strings.Contains(r.Path, "?") {
		return errors.New("the path must start with a slash and have no query")
	}
	for name, values := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(strings.Join(values, "")) {
			return fmt.Errorf("the header %q has an invalid character", name)
		}
	}
	return nil
}

// writes reports whether the request may change data. A bulk export is started by a GET.
func (r Request) writes() bool {
	return r.Method != http.MethodGet && r.Method != http.MethodHead || strings.HasSuffix(r.Path, "/$export")
}

// class returns classLong for a request that may occupy its connection for long: a download of a message, an exported
// file or another system's document, a large upload, or one that sets its own time to wait.
func (r Request) class() requestClass {
	stored := strings.Contains(r.Path, "/inbox/") || strings.Contains(r.Path, "/files/")
	download := stored && r.Method == http.MethodGet
	if download || strings.HasPrefix(r.Path, "/ssp/") || len(r.Body) > maxWatchedBody || r.Header.Get("X-Sync-Wait") != "" {
		return classLong
	}
	return classShort
}

// repeatable reports whether the request may be sent again although it may have been applied.
func (r Request) repeatable() bool { return r.Idempotent || !r.writes() }
