package pointers_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/pointers"
	"vertebra/lab/testenv"
)

// sharedCase is one of the external conformance cases.
type sharedCase struct {
	ID, Name, API string
	Seed          struct {
		NRLPermissions []struct {
			AppID        string   `json:"appId"`
			ODSCode      string   `json:"odsCode"`
			PointerTypes []string `json:"pointerTypes"`
		} `json:"nrlPermissions"`
	}
	Setup   []sharedRequest
	Request sharedRequest
	Expect  sharedAnswer
	Then    []struct {
		API     string
		Request sharedRequest
		Expect  sharedAnswer
	}
}

type sharedRequest struct {
	API, Method, Path string
	Headers           map[string]string
	Body              json.RawMessage
	ExpectStatus      int
}

type sharedAnswer struct {
	Status   int
	Headers  map[string]any
	JSONPath map[string]any `json:"jsonpath"`
	Absent   []string
	Length   map[string]int
}

// TestSharedCases runs the external conformance cases, if they are available.
func TestSharedCases(t *testing.T) {
	text, err := os.ReadFile(testenv.External(t, "cases", "demographics-and-pointers.json"))
	if err != nil {
		t.Fatal(err)
	}
	var cases []sharedCase
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	ran := 0
	for _, c := range cases {
		if !strings.HasPrefix(c.API, "nrl-") {
			continue
		}
		ran++
		t.Run(c.ID+" "+c.Name, func(t *testing.T) { runShared(t, c) })
	}
	if ran == 0 {
		t.Error("no case of this service")
	}
}

func runShared(t *testing.T, c sharedCase) {
	s := newService()
	for _, p := range c.Seed.NRLPermissions {
		s.grant(t, p.AppID, p.ODSCode, p.PointerTypes...)
	}
	for _, step := range c.Setup {
		if a := s.call(t, step.request(step.API)); a.status >= 300 {
			t.Fatalf("setup: %d %s", a.status, a.text)
		}
	}
	a := s.call(t, c.Request.request(c.API))
	c.Expect.check(t, a)
	id := a.location[strings.LastIndexByte(a.location, '/')+1:]
	for _, then := range c.Then {
		then.Request.Path = strings.ReplaceAll(then.Request.Path, "{{location.id}}", id)
		then.Expect.check(t, s.call(t, then.Request.request(then.API)))
	}
}

func (r sharedRequest) request(api string) request {
	audience := pointers.Producer
	if api == "nrl-consumer" {
		audience = pointers.Consumer
	}
	body := string(r.Body)
	if body == "null" {
		body = ""
	}
	if text, err := strconv.Unquote(body); err == nil {
		body = text
	}
	return request{audience: audience, method: r.Method, path: r.Path, header: r.Headers, body: body}
}

func (e sharedAnswer) check(t *testing.T, a answer) {
	t.Helper()
	if a.status != e.Status {
		t.Errorf("status %d, want %d: %s", a.status, e.Status, a.text)
	}
	for path, want := range e.JSONPath {
		if have := a.at(path); !matches(have, want) {
			t.Errorf("%s = %q, want %v", path, have, want)
		}
	}
	for _, path := range e.Absent {
		if have := a.at(path); have != "" {
			t.Errorf("%s = %q, want nothing", path, have)
		}
	}
	for path, n := range e.Length {
		list, err := fhir.ParseJSON([]byte(a.at(path)))
		if err != nil || len(list.List()) != n {
			t.Errorf("%s has %d items, want %d", path, len(list.List()), n)
		}
	}
	if want, ok := e.Headers["Location"]; ok && !matches(a.location, want) {
		t.Errorf("Location %q, want %v", a.location, want)
	}
}

// matches implements the matchers that those cases use.
func matches(have string, want any) bool {
	switch w := want.(type) {
	case string:
		return have == w
	case map[string]any:
		if pattern, ok := w["$regex"].(string); ok {
			return regexp.MustCompile(pattern).MatchString(have)
		}
		if end, ok := w["$endsWith"].(string); ok {
			return strings.HasSuffix(have, end)
		}
		return false
	}
	var value any
	if err := json.Unmarshal([]byte(have), &value); err != nil {
		return false
	}
	return reflect.DeepEqual(value, want)
}

// TestSharedExamples stores the external sample pointers and compares what it reads back.
func TestSharedExamples(t *testing.T) {
	folder := testenv.External(t, "examples", "demographics-and-pointers", "nrl", "documentreference")
	for file, organisation := range map[string]string{
		"RQI-736253002-Valid.json": "RQI", "Y05868-736253002-Valid.json": "Y05868", "Y05868-736253002-Valid-with-ssp-content.json": "Y05868",
		"Y05868-736253002-Valid-with-date-and-meta-lastupdated.json": "Y05868",
	} {
		body, err := os.ReadFile(filepath.Join(folder, file))
		if err != nil {
			t.Fatal(err)
		}
		s := newService()
		id := parse(t, string(body)).Get("id").Str()
		put := s.call(t, producing(organisation, "PUT", "/DocumentReference", string(body)))
		if put.status != 201 {
			t.Errorf("%s: %s", file, put.text)
			continue
		}
		got := s.call(t, producing(organisation, "GET", "/DocumentReference/"+url.PathEscape(id), ""))
		want := parse(t, string(body))
		for _, set := range []string{"date", "meta"} { // set by the server
			got.body.Delete(set)
			want.Delete(set)
		}
		if !fhir.Equal(got.body, want) {
			t.Errorf("%s came back as %s", file, got.text)
		}
	}
}

func parse(t failing, text string) *fhir.Value {
	t.Helper()
	v, err := fhir.ParseJSON([]byte(text))
	if err != nil {
		t.Fatal(fmt.Errorf("%s: %w", text, err))
	}
	return v
}
