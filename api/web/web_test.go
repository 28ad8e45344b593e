package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

func TestSecure(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /form", func(http.ResponseWriter, *http.Request) {})
	handler := Secure(mux)
	ask := func(method, path, body string, header ...string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(method, "http://node.example"+path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if header != nil {
			r.Header.Set(header[0], header[1])
		}
		handler.ServeHTTP(w, r)
		return w
	}
	for name, c := range map[string]struct {
		got  *httptest.ResponseRecorder
		want int
	}{
		"own form":                  {ask("POST", "/form", "a=b", "Sec-Fetch-Site", "same-origin"), 200},
		"own form over plain HTTP":  {ask("POST", "/form", "a=b", "Origin", "http://node.example"), 200},
		"another site":              {ask("POST", "/form", "a=b", "Sec-Fetch-Site", "cross-site"), 403},
		"another port of this host": {ask("POST", "/form", "a=b", "Sec-Fetch-Site", "same-site"), 403},
		"another origin":            {ask("POST", "/form", "a=b", "Origin", "http://other.example"), 403},
		"a long form":               {ask("POST", "/form", "a="+strings.Repeat("b", maxFormBytes)), 400},
		"an asset that is cached":   {ask("GET", "/assets/style.css", "", "If-None-Match", ask("GET", "/assets/style.css", "").Header().Get("ETag")), 304},
	} {
		if c.got.Code != c.want {
			t.Errorf("%s: %d, want %d", name, c.got.Code, c.want)
		}
	}
}

func TestClient(t *testing.T) {
	browser := httptest.NewRequest("GET", "https://node.example/", nil)
	browser.Header.Set("NHSD-Access-Mode", "user-restricted")
	client := Client{Browser: browser, Header: map[string]string{"Authorization": "Bearer secret"}, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.RemoteAddr != browser.RemoteAddr || r.TLS != browser.TLS || r.Header.Get("NHSD-Access-Mode") != "" || r.Header.Get("Authorization") != "Bearer secret" {
			t.Errorf("the handler got %+v", r)
		}
		_, err := w.Write([]byte("{}"))
		for r.URL.Path == "/endless" && err == nil {
			_, err = w.Write(make([]byte, 1<<20))
		}
		if r.URL.Path == "/broken" {
			panic(http.ErrAbortHandler)
		}
	})}
	responses := client.DoAll(Request{Target: "/a?name=o'brien"}, Request{Target: "/endless"}, Request{Target: "/broken"})
	if !responses[0].OK() || responses[1].OK() || responses[2].OK() || len(responses[1].Body) > maxResponseBytes {
		t.Errorf("whole: %v, endless: %v, broken off: %v", responses[0].OK(), responses[1].OK(), responses[2].OK())
	}
	if curl := responses[0].Curl; strings.Contains(curl, "secret") || !strings.HasSuffix(curl, `'https://node.example/a?name=o'\''brien'`) {
		t.Error(curl)
	}
}

func TestToken(t *testing.T) {
	for _, pasted := range []string{"aB3", " aB3\r\n", "\ufeffaB3", `"aB3"`, "Bearer aB3", "'authorization: bearer  aB3'", "{\n \"token_type\":\"Bearer\",\"access_token\" : \"aB3\"\n}"} {
		if got := Token(pasted); got != "aB3" {
			t.Errorf("%q: %q", pasted, got)
		}
	}
	for _, pasted := range []string{"", "two words", "a\nb", `{"error":"x"}`, strings.Repeat("a", 3000)} {
		if got := Token(pasted); got != "" {
			t.Errorf("%.20q: %q", pasted, got)
		}
	}
}

func TestAgeAndDates(t *testing.T) {
	now := time.Date(2026, 6, 30, 23, 30, 0, 0, time.UTC) // 1 July in Britain
	for resource, want := range map[string]string{
		`{"birthDate":"1962-07-01"}`: "01-Jul-1962 64 years",
		`{"birthDate":"1962-07-02"}`: "02-Jul-1962 63 years",
		`{"birthDate":"2025-01-01"}`: "01-Jan-2025 18 months",
		`{"birthDate":"2026-05-01"}`: "01-May-2026 8 weeks",
		`{"birthDate":"2026-06-30"}`: "30-Jun-2026 1 day",
		`{"birthDate":"1962-03"}`:    "Mar-1962",
		`{"birthDate":"1962"}`:       "1962",
		`{}`:                         "not known",
		`{"birthDate":"1962-07-01","deceasedDateTime":"2024-06-30T23:30:00Z"}`: "01-Jul-1962 died aged 62 years",
		`{"birthDate":"1962-07-01","deceasedDateTime":"2024"}`:                 "01-Jul-1962",
		`{"meta":{"security":[{"code":"V"}]}}`:                                 "not shown",
	} {
		if p := (Patient{gjson.Parse(resource), now}); Join(" ", p.Born(), p.Age()) != want {
			t.Errorf("%s: %s %s, want %s", resource, p.Born(), p.Age(), want)
		}
	}
}

func TestReasonHasNoAdviceForPrograms(t *testing.T) {
	for _, advice := range []string{
		"The service is unavailable. Retry the request with the same X-Request-ID",
		"Using the same 'X-Request-ID' header, retry your request after the time specified",
	} {
		resp := Response{Status: 503, Body: []byte(`{"issue":[{"diagnostics":"` + advice + `"}]}`)}
		if got := resp.Reason(); got != "The cluster is not responding just now. Try again in a moment." {
			t.Errorf("%s: %s", advice, got)
		}
	}
}
