package faults

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
)

const (
	// RequestTimeout bounds one request. It is shorter than a node's wait for a leader, so that the clients of an
	// isolated node keep sending requests.
	RequestTimeout = 2500 * time.Millisecond
	// RetryDelay is the delay before a retry, and after a failed connection.
	RetryDelay = 50 * time.Millisecond
	// codeMismatch is the error code of a PATCH for the wrong version.
	codeMismatch = "RESOURCE_VERSION_MISMATCH"
)

// Client sends requests to nodes. It is used by one goroutine.
type Client struct{ *call.Client }

// NewClient returns a client that acts as a healthcare worker.
func NewClient(patience time.Duration) Client {
	return Client{call.NewClient(http.Header{"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"faults"}}, patience)}
}

// SendTo makes one attempt at the given node.
func (c Client) SendTo(ctx context.Context, n *Node, r call.Request) (call.Response, error) {
	return c.Send(ctx, n.HTTP, r)
}

// Retry retries a request with the same request ID until its outcome is known, sending each attempt to the node that
// next returns. It returns the last response, which is not settled after a timeout, and the number of retries.
func (c Client) Retry(ctx context.Context, r call.Request, patience, pause time.Duration, next func() *Node) (a call.Response, again int) {
	limit := time.Now().Add(patience)
	for {
		if a, _ = c.SendTo(ctx, next(), r); a.OutcomeKnown() || time.Now().After(limit) || Sleep(ctx, pause) != nil {
			return a, again
		}
		again++
	}
}

// ReadRequest returns a linearizable read of a patient.
func ReadRequest(s *Subject) call.Request {
	return call.New(http.MethodGet, call.Demographics+"/Patient/"+s.Number)
}

// BoundedRequest returns a read that may be stale by the given number of seconds.
func BoundedRequest(s *Subject, seconds int) call.Request {
	r := ReadRequest(s)
	r.Header.Set("Cache-Control", "max-age="+strconv.Itoa(seconds))
	return r
}

// TraceRequest returns a patient search with the given parameters.
func TraceRequest(query url.Values) call.Request {
	return call.New(http.MethodGet, call.Demographics+"/Patient?"+query.Encode())
}

// SearchRequest returns a search by family name and the patient's other details. A wildcard search uses only the year
// of birth, so that the server has to rule out many candidates.
func SearchRequest(s *Subject, family string) call.Request {
	query := url.Values{"family": {family}, "given": {givenName}, "gender": {"female"}, "birthdate": {s.birthDate}}
	if strings.Contains(family, "*") {
		query["birthdate"] = s.birthYear()
	}
	return TraceRequest(query)
}

// birthYear returns the search range that covers the patient's year of birth.
func (s *Subject) birthYear() []string {
	year := s.birthDate[:len("2006")]
	return []string{"ge" + year + "-01-01", "le" + year + "-12-31"}
}

// WriteRequest returns a PATCH that renames a patient whose version is expect.
func WriteRequest(s *Subject, expect uint64, family string) call.Request {
	return call.Patch(s.Number, strconv.FormatUint(expect, 10), fmt.Appendf(nil,
		`{"patches":[{"op":"replace","path":"/name/0/id","value":%q},{"op":"replace","path":"/name/0/family","value":%q}]}`, s.nameID, family))
}

// mistypedRequest returns a fuzzy search with a misspelt family name, which matches by the sound of the given name and
// the year of birth. Postings cannot serve it, so it exercises bleve. No generated name starts with the substituted
// letter.
func mistypedRequest(s *Subject, family string) call.Request {
	return TraceRequest(url.Values{"family": {"W" + family[1:]}, "given": {givenName}, "birthdate": s.birthYear(), "_fuzzy-match": {"true"}})
}

// givenName is the given name of every patient that the harness creates.
const givenName = "Elizabeth"

// createRequest returns a request that creates a synthetic patient.
func createRequest(family, birthDate string) call.Request {
	return call.Create(family, givenName, "female", birthDate, "LS1 4AP")
}

// FamilyOf returns the family name in a Patient resource.
func FamilyOf(body []byte) string { return gjson.GetBytes(body, "name.0.family").String() }

// foundIn returns the version and family name of a patient in a searchset.
func foundIn(body []byte, number string) (version uint64, family string, ok bool) {
	found, ok := call.FindResource(body, number)
	if !ok {
		return 0, "", false
	}
	return found.Get("meta.versionId").Uint(), found.Get("name.0.family").Str, true
}
