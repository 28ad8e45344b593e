package call

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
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

	"vertebra/consensus/dial"
)

// Demographics is the base path of the demographics service.
const Demographics = "/personal-demographics/FHIR/R4"

// maxResponseBytes is the default response limit, enough for fifty patients.
const maxResponseBytes = 8 << 20

// Request is an HTTP request that can be sent to any node.
type Request struct {
	Method string
	// Path includes the query string.
	Path string
	// ID is the idempotency key. If it is empty, each attempt gets a new one.
	ID     string
	Header http.Header
	Body   []byte
	// Caller replaces the identity in Header if the sender signs in.
	Caller Caller
}

// New returns a request that is safe to retry.
func New(method, path string) Request {
	return Request{Method: method, Path: path, ID: uuid.NewString(), Header: http.Header{}}
}

// Patch returns a request that updates the given version of a patient.
func Patch(number, version string, body []byte) Request {
	r := New(http.MethodPatch, Demographics+"/Patient/"+number)
	r.Header, r.Body = http.Header{"If-Match": {`W/"` + version + `"`}, "Content-Type": {"application/json-patch+json"}}, body
	return r
}

// Create returns a request that registers a new patient.
func Create(family, given, gender, birthDate, postcode string) Request {
	r := New(http.MethodPost, Demographics+"/Patient")
	r.Header.Set("Content-Type", "application/json")
	r.Body = fmt.Appendf(nil, `{"resourceType":"Patient","name":[{"use":"usual","period":{"start":"2020-01-01"},"given":[%q],"family":%q}],`+
		`"gender":%q,"birthDate":%q,"address":[{"use":"home","period":{"start":"2020-01-01"},"line":["1 Test Street","","","Leeds",""],"postalCode":%q}],`+
		`"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority","extension":[`+
		`{"url":"registeringAuthorityType","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType","code":"x"}]}},`+
		`{"url":"organisationIdentifier","valueString":"Y12345"}]}]}`, given, family, gender, birthDate, postcode)
	return r
}

// Response is an HTTP response. The zero value means that none arrived.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// OutcomeKnown reports whether the request's outcome is known. It is unknown after a timeout, a 429 or a server error.
func (a Response) OutcomeKnown() bool {
	return a.Status != 0 && a.Status != http.StatusRequestTimeout && a.Status != http.StatusTooManyRequests && a.Status < http.StatusInternalServerError
}

// Version returns the version in the ETag, or 0.
func (a Response) Version() uint64 {
	version, err := strconv.ParseUint(strings.Trim(a.Header.Get("ETag"), `W/"`), 10, 64)
	if err != nil {
		return 0
	}
	return version
}

// NoAge is the age of a response without an Age header.
const NoAge = time.Duration(-1)

// Age returns the value of the Age header, or NoAge.
func (a Response) Age() time.Duration {
	seconds, err := strconv.ParseUint(a.Header.Get("Age"), 10, 31)
	if err != nil {
		return NoAge
	}
	return time.Duration(seconds) * time.Second
}

// Code returns the first error code of an OperationOutcome, or "".
func (a Response) Code() string {
	code := gjson.GetBytes(a.Body, "issue.0.details.coding.0.code").Str
	if len(code) > 48 {
		return ""
	}
	return code
}

// FindResource returns the resource with the given id from a searchset.
func FindResource(body []byte, id string) (resource gjson.Result, ok bool) {
	gjson.GetBytes(body, "entry").ForEach(func(_, entry gjson.Result) bool {
		resource = entry.Get("resource")
		ok = resource.Get("id").Str == id
		return !ok
	})
	return resource, ok
}

// Client is one caller.
type Client struct {
	// Header identifies the caller. A request's own headers take precedence.
	Header http.Header
	// If Reuse is set, responses share a buffer. A body is then valid until the next call, and calls must not be
	// concurrent.
	Reuse bool
	// MaxResponseBytes is the number of bytes at which a response is truncated.
	MaxResponseBytes int64
	http             http.Client
	scheme           string
	buffer           bytes.Buffer
}

// maxIdleConns is the number of idle connections kept per node.
const maxIdleConns = 8

// NewClient returns a client with the given identity headers and timeout. Zero means no timeout.
func NewClient(identity http.Header, timeout time.Duration) *Client {
	transport := &http.Transport{
		DialContext: new(dial.Dialer).DialContext, MaxIdleConnsPerHost: maxIdleConns, DisableCompression: true,
	}
	return &Client{
		Header: identity, MaxResponseBytes: maxResponseBytes, http: http.Client{Timeout: timeout, Transport: transport},
	}
}

// SetDialer replaces the TCP dialer, unless connect is nil. Call it before the first request.
func (c *Client) SetDialer(connect func(ctx context.Context, network, address string) (net.Conn, error)) {
	if connect != nil {
		c.http.Transport.(*http.Transport).DialContext = connect
	}
}

// SetTLS makes the client use HTTPS. Call it before the first request.
func (c *Client) SetTLS(config *tls.Config) {
	c.scheme, c.http.Transport.(*http.Transport).TLSClientConfig = "https://", config.Clone()
}

// Close closes the connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Send sends a request to a host:port without retrying. If a persistent connection breaks, net/http may still retry a
// read or an unsent request, which appears as one slow call.
func (c *Client) Send(ctx context.Context, address string, r Request) (Response, error) {
	request, err := http.NewRequestWithContext(ctx, r.Method, cmp.Or(c.scheme, "http://")+address+r.Path, bytes.NewReader(r.Body))
	if err != nil {
		return Response{}, withoutURL(err)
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
		return Response{}, withoutURL(err)
	}
	defer response.Body.Close()
	buffer := &c.buffer
	if !c.Reuse {
		buffer = &bytes.Buffer{}
	}
	buffer.Reset()
	if _, err := buffer.ReadFrom(io.LimitReader(response.Body, c.MaxResponseBytes)); err != nil {
		return Response{}, fmt.Errorf("bench: the response is cut off: %w", err)
	}
	return Response{Status: response.StatusCode, Header: response.Header, Body: buffer.Bytes()}, nil
}

// withoutURL takes the URL out of an error.
func withoutURL(err error) error {
	var wrapped *url.Error
	if errors.As(err, &wrapped) {
		return fmt.Errorf("bench: %s: %w", strings.ToUpper(wrapped.Op), wrapped.Err)
	}
	return errors.New("bench: the request cannot be made")
}
