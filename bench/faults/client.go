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
	// callPatience bounds one call. It is shorter than a node's own patience with a shard
	// that has no leader, so that clients of an isolated node still ask again.
	callPatience = 2500 * time.Millisecond
	// retryPause is between two tries, and how long a client waits whose node is not there.
	retryPause = 50 * time.Millisecond
	// codeMismatch is the answer to a PATCH made for another version.
	codeMismatch = "RESOURCE_VERSION_MISMATCH"
)

// client is a caller of nodes, used by one goroutine.
type client struct{ *call.Client }

// newClient returns a healthcare worker.
func newClient(patience time.Duration) client {
	return client{call.NewClient(http.Header{"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"faults"}}, patience)}
}

func (c client) send(ctx context.Context, n *node, r call.Request) (call.Answer, error) {
	return c.Send(ctx, n.http, r)
}

// insist sends a request again and again under its id, each time to the node that next names, until the service has
// dealt with it. The answer is not settled if no node did in time. Tries beyond the first are counted.
func (c client) insist(ctx context.Context, r call.Request, patience, pause time.Duration, next func() *node) (a call.Answer, again int) {
	limit := time.Now().Add(patience)
	for {
		if a, _ = c.send(ctx, next(), r); a.Settled() || time.Now().After(limit) || wait(ctx, pause) != nil {
			return a, again
		}
		again++
	}
}

// readRequest reads a person: linearizably, unless the headers say otherwise.
func readRequest(s *subject) call.Request {
	return call.New(http.MethodGet, call.Demographics+"/Patient/"+s.number)
}

// boundedRequest reads what is at most so many seconds old.
func boundedRequest(s *subject, seconds int) call.Request {
	r := readRequest(s)
	r.Header.Set("Cache-Control", "max-age="+strconv.Itoa(seconds))
	return r
}

func traceRequest(query url.Values) call.Request {
	return call.New(http.MethodGet, call.Demographics+"/Patient?"+query.Encode())
}

// searchRequest looks for a person by a name, and what else is known. A wildcard goes
// with the year of birth, so that many candidates have to be ruled out.
func searchRequest(s *subject, family string) call.Request {
	query := url.Values{"family": {family}, "given": {givenName}, "gender": {"female"}, "birthdate": {s.birthDate}}
	if strings.Contains(family, "*") {
		query["birthdate"] = s.birthYear()
	}
	return traceRequest(query)
}

// birthYear is the range of dates of the year in which the person was born.
func (s *subject) birthYear() []string {
	year := s.birthDate[:len("2006")]
	return []string{"ge" + year + "-01-01", "le" + year + "-12-31"}
}

// writeRequest gives a person a new name if the version is still the given one.
func writeRequest(s *subject, expect uint64, family string) call.Request {
	return call.Patch(s.number, strconv.FormatUint(expect, 10), fmt.Appendf(nil,
		`{"patches":[{"op":"replace","path":"/name/0/id","value":%q},{"op":"replace","path":"/name/0/family","value":%q}]}`, s.nameID, family))
}

// mistypedRequest looks for a person whose name is mistyped, and who is found by the
// sound of the given name among all of a year: no posting leads there, so that bleve is asked. The
// mistake is in the first letter, which is none of those that names begin with.
func mistypedRequest(s *subject, family string) call.Request {
	return traceRequest(url.Values{"family": {"W" + family[1:]}, "given": {givenName}, "birthdate": s.birthYear(), "_fuzzy-match": {"true"}})
}

// givenName is that of all people created here.
const givenName = "Elizabeth"

// createRequest makes a person up.
func createRequest(family, birthDate string) call.Request {
	r := call.New(http.MethodPost, call.Demographics+"/Patient")
	r.Header.Set("Content-Type", "application/json")
	r.Body = fmt.Appendf(nil, `{"resourceType":"Patient","name":[{"use":"usual","period":{"start":"2020-01-01"},"given":[%q],"family":%q}],`+
		`"gender":"female","birthDate":%q,"address":[{"use":"home","period":{"start":"2020-01-01"},"line":["1 Test Street","","","Leeds",""],"postalCode":"LS1 4AP"}],`+
		`"extension":[{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-RegisteringAuthority","extension":[`+
		`{"url":"registeringAuthorityType","valueCodeableConcept":{"coding":[{"system":"https://fhir.nhs.uk/CodeSystem/UKCore-RegisteringAuthorityType","code":"x"}]}},`+
		`{"url":"organisationIdentifier","valueString":"Y12345"}]}]}`, givenName, family, birthDate)
	return r
}

// familyOf is the value that a person's record shows.
func familyOf(body []byte) string { return gjson.GetBytes(body, "name.0.family").String() }

// foundIn returns the version and the family with which a searchset holds a person.
func foundIn(body []byte, number string) (version uint64, family string, ok bool) {
	found, ok := call.Found(body, number)
	if !ok {
		return 0, "", false
	}
	return found.Get("meta.versionId").Uint(), found.Get("name.0.family").Str, true
}
