package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api"
	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// personaRig calls an edge over an in-memory cluster as the sandbox's personas, without a socket. It is safe for
// concurrent use.
type personaRig struct {
	*testing.T
	*rig
	served http.Handler

	mu sync.Mutex
	// events holds the events of all mutations, in order.
	events []record.Event
}

// newPersonaRig returns a rig that accepts each persona's name as its token. If wrap is set, it wraps the cluster.
func newPersonaRig(t *testing.T, wrap func(*apitest.Cluster) edge.Cluster, names ...string) *personaRig {
	r := &personaRig{T: t, rig: &rig{cluster: &apitest.Cluster{Time: testDate()}, tokens: personas{}}}
	for _, name := range names {
		r.tokens[access.TokenID(name)], _ = access.PersonaCaller(name)
	}
	r.cluster.Applied = func(m record.Mutation) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, m.Events...)
		return nil
	}
	config := api.Config{Cluster: r.cluster, Access: access.Sandbox{Tokens: r.tokens},
		Links: func() string { return "https://spine.example" }}
	if wrap != nil {
		config.Cluster = wrap(r.cluster)
	}
	r.edge = newEdge(t, config)
	r.served = r.handler(t)
	return r
}

// merge loads a number as merged into another.
func (r *personaRig) merge(old, into string) {
	r.Helper()
	r.loadPerson(strings.TrimSuffix(patientWithLocation(old, "U", "Quincey"), "}") + `,"pds":{"supersededBy":"` + into + `"}}`)
}

// loadPerson loads a line as the locator does, including its changes to linked numbers.
func (r *personaRig) loadPerson(line string) {
	r.Helper()
	seed, err := demographics.ParseSeed([]byte(line))
	change := func(of record.Subject, rule func(record.Reader) (record.Mutation, error)) error {
		_, err := r.cluster.Update(r.Context(), of, record.RequestID{}, rule)
		return err
	}
	if err == nil {
		err = seed.Store(func(at record.Subject, fn txn.Func) error { return change(at, txn.Rule(at, fn)) })
	}
	if err != nil {
		r.Fatal(err)
	}
}

// personaResponse is a recorded response with assertion methods.
type personaResponse struct {
	t *testing.T
	*httptest.ResponseRecorder
}

// call makes a request. headers are names and values; an empty value removes a header.
func (r *personaRig) call(persona, method, path, body string, headers ...string) personaResponse {
	headers = append([]string{"Authorization", "Bearer " + persona, "Content-Type", "application/fhir+json", "X-Request-ID", uuid.NewString()}, headers...)
	handler := r.served
	if strings.HasPrefix(path, "/admin/") {
		handler = r.edge.Operator()
	}
	resp := sendTo(handler, method, strings.TrimPrefix(path, "https://spine.example"), strings.NewReader(body), headers...)
	return personaResponse{r.T, resp}
}

// get returns the text at a gjson path of the body. A path that starts with a colon names a header.
func (a personaResponse) get(path string) string {
	if name, is := strings.CutPrefix(path, ":"); is {
		return a.Header().Get(name)
	}
	return gjson.GetBytes(a.Body.Bytes(), path).String()
}

// is checks the status, and pairs of a path and its expected text. A text that starts with ~ matches a substring.
func (a personaResponse) is(status int, wants ...string) personaResponse {
	a.t.Helper()
	if a.Code != status {
		a.t.Fatalf("%d, want %d: %.2000s", a.Code, status, a.Body)
	}
	for i := 0; i < len(wants); i += 2 {
		got := a.get(wants[i])
		if part, loose := strings.CutPrefix(wants[i+1], "~"); got != wants[i+1] && !(loose && strings.Contains(got, part)) {
			a.t.Errorf("%s is %q, want %q, in %.2000s", wants[i], got, wants[i+1], a.Body)
		}
	}
	return a
}

// withJSON applies edits, which are pairs of a path and a JSON value, to body. An empty value deletes the path.
func withJSON(body string, edits ...string) string {
	for i := 0; i < len(edits); i += 2 {
		var err error
		if edits[i+1] == "" {
			body, err = sjson.Delete(body, edits[i])
		} else {
			body, err = sjson.SetRaw(body, edits[i], edits[i+1])
		}
		if err != nil {
			panic(fmt.Sprint(edits[i], err))
		}
	}
	return body
}
