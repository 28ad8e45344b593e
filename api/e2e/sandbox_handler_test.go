package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/server/apitest"
	"vertebra/api/server/sandbox"
	"vertebra/api/services/mailboxes"
	"vertebra/api/services/pointers"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// sandboxWorld implements the sandbox's dependencies in memory.
type sandboxWorld struct {
	cluster  apitest.Cluster
	steps    []string
	advanced time.Duration
	now      time.Time
	tokens   map[string]access.Caller
	made     []fhir.Number
}

func (w *sandboxWorld) Reset(context.Context) error { w.steps = append(w.steps, "reset"); return nil }
func (w *sandboxWorld) WaitVisible(context.Context) error {
	w.steps = append(w.steps, "settled")
	return nil
}
func (w *sandboxWorld) PutToken(_ context.Context, id string, c access.Caller) error {
	w.tokens[id] = c
	return nil
}
func (w *sandboxWorld) Token(_ context.Context, id string) (access.Caller, bool, error) {
	c, ok := w.tokens[id]
	return c, ok, nil
}

type sandboxClock struct{ *sandboxWorld }

func (c sandboxClock) Advance(_ context.Context, d time.Duration) error { c.advanced += d; return nil }
func (c sandboxClock) Reset(context.Context) error {
	c.steps = append(c.steps, "clock reset")
	return nil
}
func (c sandboxClock) Now() time.Time { return c.now }

func newSandboxWorld() (*sandboxWorld, http.Handler) {
	w := &sandboxWorld{tokens: map[string]access.Caller{}}
	return w, sandbox.Handler(sandbox.Config{
		Cluster: &w.cluster, Seeders: api.Seeders(nil), Store: w, Clock: sandboxClock{w}, Tokens: w, Random: rand.Reader,
		Adult: func(n fhir.Number) []byte {
			return fmt.Appendf(nil, `{"resourceType":"Patient","id":%q,"name":[{"use":"usual","family":"Made","given":["Up"]}],"birthDate":"1980-01-01"}`, n)
		},
		Remember: func(_ context.Context, made []fhir.Number) error {
			w.made = append(w.made, made...)
			return nil
		},
	})
}

func postSandbox(h http.Handler, call, body string) (int, string) {
	resp := httptest.NewRecorder()
	h.ServeHTTP(resp, httptest.NewRequest(http.MethodPost, sandbox.Prefix+call, strings.NewReader(body)))
	return resp.Code, strings.TrimSpace(resp.Body.String())
}

// A seed resets, loads and then waits, and remembers the generated patients.
func TestSeed(t *testing.T) {
	w, h := newSandboxWorld()
	w.cluster.Applied = func(m record.Mutation) error {
		if m.Request.IsZero() {
			t.Error("a change whose outcome nobody could look up")
		}
		return nil
	}
	code, body := postSandbox(h, "seed", `{"reset":true,"seed":{
		"patients":[{"resource":{"resourceType":"Patient","id":"9000000009","name":[{"use":"usual","family":"Smith"}],"birthDate":"2010-10-22","meta":{"versionId":"7"}}},"9000000025",
			{"resource":{"resourceType":"Patient","id":"9000000017","name":[{"use":"usual","family":"Smith"}],"birthDate":"2010-10-22"},"pds":{"supersededBy":"9000000009"}}],
		"relatedPersons":{"9000000009":[{"resourceType":"RelatedPerson","id":"R1"}]},
		"organisations":[{"ods":"A83008","asids":["200000000115"],"mailbox":"X26ABC1","roles":[]}],
		"nrlPermissions":[{"appId":"app","odsCode":"X26.1","pointerTypes":["http://snomed.info/sct|736253002"]}],
		"mailboxes":"fixtures"}}`)
	if code != 200 {
		t.Fatal(code, body)
	}
	if got := strings.Join(w.steps, ","); got != "reset,settled" {
		t.Error("steps:", got)
	}
	view, _ := w.cluster.View(t.Context(), "", base.Freshness{})
	for number, version := range map[string]uint64{"9000000009": 7, "9000000025": 1} {
		rec, ok, _ := view.Get(record.Key{Subject: record.Subject(number), Table: record.Demographics})
		if !ok || rec.Version != version {
			t.Errorf("%s: %v, version %d", number, ok, rec.Version)
		}
	}
	if _, ok, _ := view.Get(record.Key{Subject: "9000000009", Table: record.RelatedPersons, Rest: "R1"}); !ok {
		t.Error("no related person")
	}
	if note, err := people.MergeListOf(view, "9000000009"); err != nil || !slices.Equal(note.Numbers, []fhir.Number{"9000000017"}) {
		t.Error("merged into the first:", note.Numbers, err)
	}
	permission := pointers.PermissionKey("app", "X26.1")
	if rec, ok, _ := view.Get(permission); !ok || !strings.Contains(string(rec.Body), "736253002") {
		t.Errorf("permission: %v %s", ok, rec.Body)
	}
	if _, ok, _ := mailboxes.Find(view, "X26HC036"); !ok {
		t.Error("no mailbox")
	}
	if !slices.Equal(w.made, []fhir.Number{"9000000025"}) {
		t.Error("made up:", w.made)
	}
}

// An invalid request changes nothing, and its error names the field.
func TestInvalidRequests(t *testing.T) {
	for _, c := range []struct {
		call, body string
		code       int
		says       string
	}{
		{"seed", `{"sed":{}}`, 400, "sed"},
		{"seed", `{"reset":true,"seed":{"patiens":[]}}`, 400, "patiens"},
		{"seed", `{"seed":{},"seed":{}}`, 400, "seed"},
		{"seed", `{"seed":{"patients":["9000000000"]}}`, 400, "seed.patients[0]: is an invalid NHS number"},
		{"seed", `{"restore":true,"seed":{"patients":[9000000009]}}`, 400, "NHS number in quotes"},
		{"clock", `{"advance":"P1Y"}`, 400, "days"},
		{"token", `{"persona":"app","expires_in":0}`, 400, "expires_in"},
		{"token", `{"persona":"app","expires_in":99999999999}`, 400, "expires_in"},
		{"seed", `{"reset":true,"seed":{"patients":["9000000009",{"resourceType":"Patient"}]}}`, 400, "seed.patients[1]"},
		{"seed", `{"seed":{"patients":{}}}`, 400, "seed.patients"},
		{"seed", `{"seed":{"mailboxes":"all"}}`, 400, "seed.mailboxes"},
		{"seed", `{"seed":{"mailboxes":[{"mailbox_id":"ABC","ods_code":"X","paswort":"x"}]}}`, 400, "paswort"},
		{"seed", `{"seed":{"organisations":[{"ods":"A","asids":["200000000115","1"]}]}}`, 400, "organisations[0].asids[1]"},
		{"seed", `{"seed":{"organisations":[{"mailbox":"X"}]}}`, 400, "organisations[0].ods"},
		{"seed", `{"seed":{"nrlPermissions":[{"appId":"a"}]}}`, 400, "nrlPermissions[0]"},
		{"seed", `{"seed":{"relatedPersons":{"1":[]}}}`, 400, "relatedPersons"},
		{"seed", `{"reset":true,"seed":{"relatedPersons":{"9000000009":[{"resourceType":"RelatedPerson"}]}}}`, 400, "relatedPersons"},
		{"seed", `{"seed":{}} x`, 400, "byte"},
		{"clock", `{"advance":"72 hours"}`, 400, "72 hours"},
		{"clock", `{"advance":"P1M"}`, 400, "P1M"},
		{"clock", `{"advance":"PT"}`, 400, "PT"},
		{"clock", `{"advance":72}`, 400, "PT72H"},
		{"clock", `{"advance":"P99999999D"}`, 400, "hundred"},
		{"token", `{"persona":"king"}`, 400, "persona: is none of healthcare-worker, "},
		{"fault", `{"node":"n2","kind":"stop"}`, 501, "not have"},
		{"applications", `{}`, 501, "not have"},
		{"tokens", `{}`, 404, "no such call"},
	} {
		w, h := newSandboxWorld()
		code, body := postSandbox(h, c.call, c.body)
		if code != c.code || !strings.Contains(body, c.says) || !strings.Contains(body, `{"error":`) {
			t.Errorf("%s %s: %d %s", c.call, c.body, code, body)
		}
		if w.cluster.Writes() != 0 || len(w.steps) != 0 || w.advanced != 0 {
			t.Errorf("%s %s changed something", c.call, c.body)
		}
	}
}

// A fault request reaches Config.Fault, and an impossible one is a client error.
func TestFault(t *testing.T) {
	var got sandbox.Fault
	h := sandbox.Handler(sandbox.Config{Fault: func(_ context.Context, f sandbox.Fault) error {
		if f.Node == "n9" {
			return fmt.Errorf("%w: there is no n9", sandbox.ErrFault)
		}
		if f.Node == "n2" {
			return context.DeadlineExceeded
		}
		got = f
		return nil
	}})
	for body, want := range map[string]int{
		`{"node":"n1","kind":"slow-disk","delay":"PT0.2S"}`: 200, `{"node":"n9","kind":"stop"}`: 400, `{"node":"n2","kind":"stop"}`: 503,
		`{"kind":"stop"}`: 400, `{"node":"n1","kind":"burn"}`: 400, `{"node":"n1","kind":"stop","now":true}`: 400,
		`{"kind":"unavailable","count":-1}`: 400, `{"kind":"unavailable","delay":"PT1S"}`: 400, `{"node":"n1","kind":"stop","count":1}`: 400,
	} {
		if code, text := postSandbox(h, "fault", body); code != want {
			t.Errorf("%s: %d %s", body, code, text)
		}
	}
	if want := (sandbox.Fault{Node: "n1", Kind: "slow-disk", Delay: sandbox.Duration(200 * time.Millisecond)}); got != want {
		t.Errorf("got %+v", got)
	}
}

// Durations use ISO 8601, and a reset clears the data again after the clock.
func TestClock(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT72H": 72 * time.Hour, "P200D": 200 * 24 * time.Hour, "P1DT2H3M4.5S": 26*time.Hour + 3*time.Minute + 4500*time.Millisecond, "P2W": 336 * time.Hour,
	} {
		w, h := newSandboxWorld()
		if code, body := postSandbox(h, "clock", `{"advance":"`+text+`"}`); code != 200 || w.advanced != want {
			t.Error(text, code, body, w.advanced)
		}
	}
	w, h := newSandboxWorld()
	w.now = time.Date(2190, 1, 1, 0, 0, 0, 0, time.UTC)
	if code, body := postSandbox(h, "clock", `{"advance":"P36500D"}`); code != 400 || !strings.Contains(body, "2250") || w.advanced != 0 {
		t.Error("beyond the end of time:", code, body)
	}
	w, h = newSandboxWorld()
	if code, body := postSandbox(h, "clock", `{"reset":true}`); code != 200 || strings.Join(w.steps, ",") != "reset,clock reset,settled,reset,settled" {
		t.Error(code, body, w.steps)
	}
}

// Every listed persona can get a token.
func TestPersonas(t *testing.T) {
	for _, persona := range access.Personas() {
		_, h := newSandboxWorld()
		if code, body := postSandbox(h, "token", `{"persona":"`+persona+`"}`); code != 200 {
			t.Error(persona, code, body)
		}
	}
}

// A token has the persona's identity, with the request's overrides.
func TestToken(t *testing.T) {
	w, h := newSandboxWorld()
	code, body := postSandbox(h, "token", `{"persona":"user:prescriber","ods":"RX1","roles":["R8001"],"scopes":["a"]}`)
	var resp struct {
		Token string `json:"access_token"`
	}
	if err := json.Unmarshal([]byte(body), &resp); err != nil || code != 200 {
		t.Fatal(code, body)
	}
	caller := w.tokens[access.TokenID(resp.Token)]
	if caller.Mode != access.HealthcareWorker || caller.Organisation != "RX1" || caller.Roles[0] != "R8001" || caller.Scopes[0] != "a" {
		t.Errorf("%+v", caller)
	}
}
