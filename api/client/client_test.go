package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestClientLinksNoStorageEngine(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("go list: %v", err)
	}
	allowed := []string{
		"vertebra/api/client", "vertebra/storage/record", "github.com/cespare/xxhash", "github.com/go-jose/",
		"github.com/google/uuid", "github.com/tidwall/", "golang.org/x/", "vertebra/consensus/pacing", "vertebra/api/framework/pemfile",
		"vertebra/consensus/dial", "vertebra/api/framework/textlines",
	}
	for path := range strings.FieldsSeq(string(out)) {
		if !slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
			t.Errorf("the client links %s", path)
		}
	}
}

func TestInvalidConfigIsRejected(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"is empty":        func(c *Config) { c.Endpoints = nil },
		"not of the form": func(c *Config) { c.Endpoints = []string{n1} },
		"use https":       func(c *Config) { c.Endpoints = []string{"http://" + n1} },
		"over 12 hours":   func(c *Config) { c.Timeout = 24 * time.Hour },
		"negative":        func(c *Config) { c.MaxAttempts = -1 },
		"Key or KeyFile":  func(c *Config) { c.Credentials.APIKey = "app" },
		"private RSA key": func(c *Config) { c.Credentials = Credentials{APIKey: "app", KeyFile: "doc.go"} },
		"returned nil":    func(c *Config) { c.WrapTransport = func(http.RoundTripper) http.RoundTripper { return nil } },
		"certificate":     func(c *Config) { c.TLS = nil },
	} {
		simulate(t, func(t *testing.T, f *fakeCluster) {
			change(&f.config)
			if _, err := New(t.Context(), f.config); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
	if c, err := (Config{Endpoints: []string{"http://127.0.0.1:1"}}).normalize(); err != nil || !c.EndpointsOnly {
		t.Errorf("plain http allows discovered nodes: %v", err)
	}
}

func TestInvalidRequestsAreNotSent(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		c := f.connect()
		expectInvalid := func(_ *Response, err error) {
			t.Helper()
			if !errors.Is(err, ErrInvalid) || len(f.takeRequests()) > 0 {
				t.Errorf("got %v", err)
			}
		}
		for _, id := range []string{"", "..", nhsNumber + "/RelatedPerson", "1?a=b"} {
			expectInvalid(c.ReadPatient(t.Context(), id))
		}
		expectInvalid(c.Do(t.Context(), idempotent, WithRequestID("1")))
		expectInvalid(c.Do(t.Context(), idempotent, WithRequestID("")))
		expectInvalid(c.Do(t.Context(), read, WithHeader("Name", "a\nb")))
		expectInvalid(c.Do(t.Context(), Request{Path: "https://" + n2}))
		expectInvalid(c.Do(t.Context(), Request{Method: "A B", Path: "/"}))
	})
}

func TestPagesUseOnlyTheQueryOfALink(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.handle = func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, `{"resourceType": "Bundle", "entry": [{"resource": %q}],
				"link": [{"relation": "next", "url": "https://other.example.com/other?page=2"}]}`, r.RequestURI)
		}
		resources := f.connect().Resources(t.Context(), Request{Path: "/list"})
		var got []string
		for resource, err := range resources {
			got = append(got, fmt.Sprint(string(resource), err != nil))
		}
		if want := []string{`"/list"false`, `"/list?page=2"false`, "true"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		f.takeRequests()
		for range resources {
			break
		}
		if n := len(f.takeRequests()); n != 1 {
			t.Errorf("%d requests for the first resource", n)
		}
	})
}

func TestSearchesTellMatchesFromOtherEntries(t *testing.T) {
	const warning = `{"resource": {"resourceType": "OperationOutcome"}}`
	for bundle, want := range map[string]string{
		`"total": 2, "entry": [{"resource": 1, "search": {"score": 0.75}}, ` + warning + `]`: "match 0.75 2,outcome 0 2",
		`"entry": [{"resource": 2}, {"resource": 1, "search": {"mode": "match"}}]`:           "include 0 -1,match 0 -1",
		`"entry": [{"resource": 1}, {"resource": 2, "search": {"mode": "include"}}]`:         "match 0 -1,include 0 -1",
	} {
		simulate(t, func(t *testing.T, f *fakeCluster) {
			f.handle = func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintf(w, `{"resourceType": "Bundle", %s}`, bundle)
			}
			c, ctx := f.connect(), t.Context()
			var got []string
			for e := range c.SearchPatientEntries(ctx, nil) {
				got = append(got, fmt.Sprint(e.Mode, " ", e.Score, e.Total))
			}
			if strings.Join(got, ",") != want {
				t.Errorf("got %q, want %q", got, want)
			}
			for i, resources := range []iter.Seq2[json.RawMessage, error]{
				c.SearchPatients(ctx, nil), c.SearchPointers(ctx, nhsNumber, nil), c.TrackPrescriptions(ctx, nil),
				c.Subscriptions(ctx),
			} {
				var matches []byte
				for resource := range resources {
					matches = append(matches, resource...)
				}
				if string(matches) != "1" {
					t.Errorf("search %d yields %s", i, matches)
				}
			}
		})
	}
}

func TestReadSummaryRestartsIfTheSummaryIsReplaced(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		entries := []string{`{"resource": {}}`, ``, `{"resource": {}}`, `{"resource": "second"}`}
		f.handle = func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"resourceType": "Bundle", "entry": [%s]}`, entries[len(f.requests)-1])
		}
		resp, err := f.connect().ReadSummary(t.Context(), nhsNumber)
		if err != nil || !strings.Contains(string(resp.Body), "second") {
			t.Errorf("got %v, %v", resp, err)
		}
	})
}

var errorBodies = map[string]string{
	`{"issue":[{"code":"value","details":{"coding":[{"code":"A"}]},"diagnostics":"why"}]}`: "A: why",

	`{"issue":[{"code":"value","details":{"text":"why"}}]}`: "value: why",
	`{"detail":[{"code":"06","msg":"why"}]}`:                "06: why",
	`{"validationErrors":{"field":"why"}}`:                  `Bad Request: {"field":"why"}`,
	`<html>`:                                                "Bad Request",
}

func TestErrorsShowTheServersReason(t *testing.T) {
	for body, want := range errorBodies {
		if got := responseError(&Response{Status: 400, Body: []byte(body)}).Error(); got != "client: 400 "+want {
			t.Errorf("%s: got %q, want %q", body, got, want)
		}
	}
}

func FuzzResponses(f *testing.F) {
	for body := range errorBodies {
		f.Add([]byte(body), "5")
	}
	f.Add([]byte(`{"nodes":[{"http":"a:1","holds":[[0,1]]}],"resourceType":"Bundle","entry":[{}]}`), "4294967295")
	f.Fuzz(func(t *testing.T, body []byte, retryAfter string) {
		e := responseError(&Response{Status: 503, Body: body, Header: http.Header{"Retry-After": {retryAfter}}})
		if e.RetryAfter < 0 || len([]rune(e.Reason)) > maxReason {
			t.Errorf("unbounded error: %v after %v", e, e.RetryAfter)
		}
		for endpoint := range parseMembers("https://"+n1, body) {
			if host, ok := strings.CutPrefix(endpoint, "https://"); !ok || strings.ContainsAny(host, "/@?") {
				t.Errorf("accepted %q", endpoint)
			}
		}
		if resources, _, err := parseBundle(body); err != nil && resources != nil {
			t.Error("resources with an error")
		}
	})
}
