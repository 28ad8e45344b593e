package web

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

// Bounds of one call.
const (
	maxResponseBytes = 8 << 20
	callTimeout      = 15 * time.Second
)

// Client calls a handler in process on behalf of a browser. The handler sees the browser's address and certificate, and none of
// its headers.
type Client struct {
	Handler http.Handler
	Browser *http.Request
	// Header is sent with each call.
	Header map[string]string
	// ShowToken prints the token in curl commands, in place of $TOKEN. It is for sandboxes, where a token is no secret.
	ShowToken bool
}

// Request is an API request. The default method is GET.
type Request struct {
	Method, Target, Body string
	// Header is added to the client's. Empty values are not sent.
	Header map[string]string
}

// Response is the response to a Request.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
	// Cut is set if Body is incomplete, because the response was too large or was aborted.
	Cut  bool
	Took time.Duration
	// Curl is the equivalent curl command.
	Curl string
}

// Do sends a request and returns its response.
func (c Client) Do(r Request) (resp Response) {
	ctx, cancel := context.WithTimeout(c.Browser.Context(), callTimeout)
	defer cancel()
	request, err := c.newRequest(ctx, r)
	if err != nil {
		return Response{Status: http.StatusBadRequest}
	}
	resp = Response{Header: http.Header{}, Curl: c.Curl(r)}
	began := time.Now()
	defer func() {
		// Handlers abort a response by panicking, and there is no http.Server here to recover.
		if recover() != nil {
			resp.Cut, resp.Status = true, cmp.Or(resp.Status, http.StatusInternalServerError)
		}
		resp.Status, resp.Took = cmp.Or(resp.Status, http.StatusOK), time.Since(began)
	}()
	c.Handler.ServeHTTP(recorder{&resp}, request)
	return resp
}

func (c Client) newRequest(ctx context.Context, r Request) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, r.Method, r.Target, strings.NewReader(r.Body))
	if err != nil {
		return nil, err
	}
	request.Host, request.RemoteAddr, request.TLS = c.Browser.Host, c.Browser.RemoteAddr, c.Browser.TLS
	for name, value := range c.headers(r) {
		request.Header.Set(name, value)
	}
	return request, nil
}

// DoAll sends requests concurrently, and returns the responses in the same order.
func (c Client) DoAll(requests ...Request) []Response {
	responses := make([]Response, len(requests))
	var calls sync.WaitGroup
	for i, r := range requests {
		calls.Go(func() { responses[i] = c.Do(r) })
	}
	calls.Wait()
	return responses
}

// headers returns all headers for r, including a new request ID.
func (c Client) headers(r Request) map[string]string {
	all := map[string]string{"X-Request-ID": uuid.NewString()}
	maps.Copy(all, c.Header)
	maps.Copy(all, r.Header)
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

// Curl formats r as a curl command.
func (c Client) Curl(r Request) string {
	words := []string{"curl"}
	if r.Method != "" {
		words = append(words, "-X", r.Method)
	}
	headers := c.headers(r)
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		if name == "Authorization" && !c.ShowToken {
			words = append(words, "-H", `"Authorization: Bearer $TOKEN"`)
		} else {
			words = append(words, "-H", Quote(name+": "+headers[name]))
		}
	}
	if r.Body != "" {
		words = append(words, "-d", Quote(r.Body))
	}
	return strings.Join(append(words, Quote(Origin(c.Browser)+r.Target)), " ")
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9_./:@,+-]+$`)

// Quote quotes text as a single POSIX shell word.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// maxTokenBytes leaves room for a token in a cookie.
const maxTokenBytes = 2048

var tokenPattern = regexp.MustCompile(`(?is)^(?:.*"access_token"\s*:|["']?(?:authorization:\s*)?bearer\s)?\s*["']?([A-Za-z0-9._~+/=-]+)(?:["'].*)?$`)

// Token extracts an access token from pasted text: bare, quoted, in a header or in a token response. It returns "" if
// there is none.
func Token(pasted string) string {
	if found := tokenPattern.FindStringSubmatch(strings.Trim(pasted, " \t\r\n\u00a0\u200b\ufeff")); found != nil && len(found[1]) <= maxTokenBytes {
		return found[1]
	}
	return ""
}

// OK reports whether the response is successful and complete.
func (a Response) OK() bool { return a.Status/100 == 2 && !a.Cut }

// Refused reports whether the status is 401 or 403.
func (a Response) Refused() bool {
	return a.Status == http.StatusForbidden || a.Status == http.StatusUnauthorized
}

// Get returns the value at a gjson path of the body.
func (a Response) Get(path string) gjson.Result { return gjson.GetBytes(a.Body, path) }

// Resources returns the resources of one type in a Bundle.
func (a Response) Resources(resourceType string) []gjson.Result {
	return a.Get(`entry.#(resource.resourceType=="` + resourceType + `")#.resource`).Array()
}

// Reason returns the message of an error response, as a sentence.
func (a Response) Reason() string {
	if a.Cut {
		return "The response was too long or incomplete."
	}
	issue := a.Get("issue.0")
	text := cmp.Or(issue.Get("diagnostics").Str, issue.Get("details.text").Str, issue.Get("details.coding.0.display").Str,
		a.Get("error").Str, http.StatusText(a.Status))
	if strings.Contains(text, "ACF does not permit access") { // the national text for a refusal of consent
		return "The patient has chosen not to share their summary."
	}
	// The APIs' advice to programs has several wordings, and the user of a browser cannot follow it.
	if lower := strings.ToLower(text); strings.Contains(lower, "x-request-id") && strings.Contains(lower, "retry") {
		return "The cluster is not responding just now. Try again in a moment."
	}
	if missing := a.Header.Get("Vertebra-Error-Detail"); a.Refused() && missing != "" { // the national texts name no right
		return Sentence(text) + " " + Sentence(Capital(missing))
	}
	return Sentence(text)
}

var errTooLong = errors.New("web: the response is too long for a page")

// recorder is the http.ResponseWriter of a call.
type recorder struct{ resp *Response }

// Header implements http.ResponseWriter.
func (r recorder) Header() http.Header { return r.resp.Header }

// WriteHeader implements http.ResponseWriter.
func (r recorder) WriteHeader(status int) { r.resp.Status = cmp.Or(r.resp.Status, status) }

// Write implements http.ResponseWriter.
func (r recorder) Write(b []byte) (int, error) {
	r.WriteHeader(http.StatusOK)
	if r.resp.Cut = r.resp.Cut || len(r.resp.Body)+len(b) > maxResponseBytes; r.resp.Cut {
		return 0, errTooLong
	}
	r.resp.Body = append(r.resp.Body, b...)
	return len(b), nil
}
