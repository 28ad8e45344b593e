package e2e

import (
	"context"
	"flag"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/framework/alias"
	"vertebra/api/server/apitest"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// locator is an edge over a cluster in memory that can be made to fail.
type locator struct {
	cluster  *apitest.Cluster
	base     [2]string
	faults   atomic.Bool
	requests atomic.Int64
}

// newLocator starts two edges over one cluster, as two nodes are.
func newLocator(t *testing.T) *locator {
	t.Helper()
	l := &locator{}
	broken := func(percent int) bool { return l.faults.Load() && mathrand.IntN(100) < percent }
	l.cluster = &apitest.Cluster{
		Time: testDate(),
		Before: func(context.Context, string) error {
			if broken(2) {
				return base.ErrUnavailable
			}
			return nil
		},
		Applied: func(record.Mutation) error {
			if broken(2) {
				return base.ErrOutcomeUnknown // the mutation is still applied
			}
			return nil
		},
	}
	for i := range l.base {
		edge := newEdge(t, api.Config{Cluster: l.cluster})
		handler := handlerOf(t, edge)
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		l.base[i] = server.URL
	}
	return l
}

// ask sends a request as the organisation Y05868 to one node. The request ID is unique and not a UUID, so it is never
// deduplicated.
func (l *locator) ask(t *testing.T, node int, method, path, body string) (status int, header http.Header, resp string) {
	t.Helper()
	r, err := http.NewRequest(method, l.base[node]+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"X-Request-Id": fmt.Sprint("request ", l.requests.Add(1)), "NHSD-Correlation-Id": "c", "X-Correlation-Id": "mine", "X-Sync-Wait": "0.25",
		"NHSD-Connection-Metadata": `{"nrl.ods-code":"Y05868","nrl.app-id":"app","nrl.permissions":["allow-all-pointer-types"]}`,
		"NHSD-Client-RP-Details":   `{"developer.app.name":"name","developer.app.id":"app"}`,
	} {
		r.Header.Set(name, value)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, response.Header, string(text)
}

const (
	producerPath = "/record-locator/producer/FHIR/R4"
	consumerPath = "/record-locator/consumer/FHIR/R4"
)

func pointerTo(id, person string) string {
	return fmt.Sprintf(`{"resourceType":"DocumentReference","id":%q,"status":"current",
		"type":{"coding":[{"system":"http://snomed.info/sct","code":"736253002"}]},
		"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],
		"subject":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}},
		"author":[{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"HAR1"}}],
		"custodian":{"identifier":{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"Y05868"}},
		"content":[{"attachment":{"contentType":"application/pdf","url":"https://example.org/my-doc.pdf"}}]}`, id, person)
}

// TestPointers covers the HTTP layer: paths, outcomes with several issues, and following a Location through either
// node.
func TestPointers(t *testing.T) {
	t.Parallel()
	l := newLocator(t)
	status, header, text := l.ask(t, 0, "POST", producerPath+"/DocumentReference", pointerTo("Y05868-x", "9990000018"))
	location := header.Get("Location")
	if status != 201 || !strings.HasPrefix(location, "/producer/FHIR/R4/DocumentReference/Y05868-") || header.Get("X-Correlation-Id") != "mine" {
		t.Fatalf("create: %d %v %s", status, header, text)
	}
	made := strings.TrimPrefix(location, "/producer/FHIR/R4")
	if status, _, text := l.ask(t, 0, "PUT", producerPath+"/DocumentReference", pointerTo("Y05868-mine", "9990000018")); status != 201 {
		t.Fatalf("upsert: %d %s", status, text)
	}
	for _, c := range []struct {
		method, path, body string
		status             int
		holds              string
	}{
		{"GET", producerPath + made, "", 200, `"url":"https://example.org/my-doc.pdf"`},
		{"GET", consumerPath + made, "", 200, `"url":"https://example.org/my-doc.pdf"`},
		{"GET", consumerPath + "/DocumentReference/Y05868-mine", "", 200, `"id":"Y05868-mine"`},
		{"GET", producerPath + "/DocumentReference/X26%7C1-mine", "", 403, "AUTHOR_CREDENTIALS_ERROR"},
		{"GET", consumerPath + "/DocumentReference?subject:identifier=https%3A%2F%2Ffhir.nhs.uk%2FId%2Fnhs-number%7C9990000018", "", 200, `"total":2,"link":[`},
		{"GET", consumerPath + "/DocumentReference/_count?subject:identifier=https://fhir.nhs.uk/Id/nhs-number|9990000018", "", 200, `"total":2}`},
		{"GET", producerPath + "/DocumentReference?subject:identifier=https://fhir.nhs.uk/Id/nhs-number%7C9990000018", "", 200, `"total":2,"entry":[`},
		{"POST", consumerPath + "/DocumentReference/_search", `{"subject:identifier":"https://fhir.nhs.uk/Id/nhs-number|9990000018"}`, 200, `"total":2,"link":[`},
		{"POST", producerPath + "/DocumentReference/_search", `{"subject:identifier":"https://fhir.nhs.uk/Id/nhs-number|9990000018"}`, 200, `"total":2,"entry":[`},
		{"POST", producerPath + "/DocumentReference", `{}`, 400, `(status: Field required)`},
		{"POST", producerPath + "/DocumentReference", "", 400, `Request body is required`},
		{"GET", consumerPath + "/DocumentReference?extra=1", "", 400, `(extra: Extra inputs are not permitted)`},
		{"PUT", producerPath + "/DocumentReference/Y05868-mine", pointerTo("Y05868-mine", "9990000026"), 400, `The field 'subject' is immutable`},
		{"PUT", producerPath + "/DocumentReference/Y05868-mine", pointerTo("Y05868-mine", "9990000018"), 200, `RESOURCE_UPDATED`},
		{"PUT", producerPath + "/DocumentReference", pointerTo("Y05868-mine", "9990000026"), 409, `DUPLICATE_REJECTED`},
		{"DELETE", producerPath + "/DocumentReference/Y05868-mine", "", 200, `RESOURCE_DELETED`},
		{"DELETE", producerPath + made, "", 200, `RESOURCE_DELETED`},
		{"GET", consumerPath + made, "", 404, `NO_RECORD_FOUND`},
		{"GET", producerPath + "/_status", "", 200, `OK`},
		{"GET", consumerPath + "/_status", "", 200, `OK`},
	} {
		if status, _, text := l.ask(t, 1, c.method, c.path, c.body); status != c.status || !strings.Contains(text, c.holds) {
			t.Errorf("%s %s: %d %s\nwant %d with %s", c.method, c.path, status, text, c.status, c.holds)
		}
	}
}

var pointerRounds = flag.Int("pointer-rounds", 100, "how often two clients create the same id")

// Clients of two nodes concurrently create pointers with the same ID for different patients, while cluster calls fail
// before and after taking effect. At most one wins, and exactly one pointer exists once the faults stop.
func TestOneIDAtTheSameMoment(t *testing.T) {
	t.Parallel()
	people := [2]string{"9990000018", "9990000026"}
	l := newLocator(t)
	won, unknown := 0, 0
	for round := range *pointerRounds {
		id := fmt.Sprint("Y05868-", round)
		l.faults.Store(true)
		var statuses [2]int
		var both sync.WaitGroup
		for i, person := range people {
			both.Go(func() {
				statuses[i], _, _ = l.ask(t, i, "PUT", producerPath+"/DocumentReference", pointerTo(id, person))
			})
		}
		both.Wait()
		l.faults.Store(false)
		winners := 0
		for i, status := range statuses {
			switch status {
			case 201:
				winners++
				if there := l.about(t, people[i], id); !there {
					t.Fatalf("%s: won and is not there", id)
				}
			case 409:
			case 503:
				unknown++
			default:
				t.Fatalf("%s: %d", id, status)
			}
		}
		if winners > 1 || winners == 0 && statuses[0] != 503 && statuses[1] != 503 {
			t.Fatalf("%s: answered %v", id, statuses)
		}
		won += winners
		l.settle(t, id, people)
	}
	t.Logf("%d rounds: %d won, %d calls whose outcome was not known", *pointerRounds, won, unknown)
	if unknown == 0 {
		t.Error("nothing failed")
	}
}

// about reports whether the person has the pointer.
func (l *locator) about(t *testing.T, person, id string) bool {
	t.Helper()
	view, err := l.cluster.View(context.Background(), record.Subject(person), base.Freshness{})
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	_, there, err := view.Get(record.Key{Subject: record.Subject(person), Table: record.Pointers, Rest: id})
	if err != nil {
		t.Fatal(err)
	}
	return there
}

// settle waits for all alias holds to expire, reuses the ID and checks the final state.
func (l *locator) settle(t *testing.T, id string, people [2]string) {
	t.Helper()
	l.cluster.Time = l.cluster.Time.Add(alias.Hold + time.Second)
	status, _, text := l.ask(t, 0, "PUT", producerPath+"/DocumentReference", pointerTo(id, people[0]))
	if status != 201 && status != 409 {
		t.Fatalf("%s: put again: %d %s", id, status, text)
	}
	first, second := l.about(t, people[0], id), l.about(t, people[1], id)
	if first == second || status == 201 && !first {
		t.Fatalf("%s: about the first %t, about the second %t, put again %d", id, first, second, status)
	}
	status, _, text = l.ask(t, 1, "GET", consumerPath+"/DocumentReference/"+id, "")
	if status != 200 || !strings.Contains(text, id) {
		t.Fatalf("%s: read: %d %s", id, status, text)
	}
}
