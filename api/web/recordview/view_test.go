package recordview

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

// memorySessions implements Sessions for a test that sends one request at a time.
type memorySessions map[string][]byte

func (m memorySessions) Get(_ context.Context, id string) ([]byte, error) { return m[id], nil }

func (m memorySessions) Put(_ context.Context, id string, content []byte) error {
	m[id] = content
	return nil
}

func (m memorySessions) Delete(_ context.Context, id string) error {
	delete(m, id)
	return nil
}

// scripted serves the pages over a fake API with one patient and a user with two roles. others maps path suffixes to
// forced statuses. It returns a function that sends a request with the latest cookie, and the role that the API last
// saw.
func scripted(others map[string]int) (ask func(method, target, form string) *httptest.ResponseRecorder, role *string) {
	role = new(string)
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for end, status := range others {
			if strings.HasSuffix(r.URL.Path, end) {
				w.WriteHeader(status)
				return
			}
		}
		switch {
		case r.URL.Path == "/oauth2/userinfo":
			fmt.Fprintf(w, `{"exp":%d,`, today.Add(10*time.Minute).Unix())
			fmt.Fprint(w, `"sub":"7","nhsid_nrbac_roles":[{"person_roleid":"1","org_code":"A1"},{"person_roleid":"2","org_code":"B2"}]}`)
		case strings.HasSuffix(r.URL.Path, "/9995000008"):
			*role = r.Header.Get("NHSD-Session-URID")
			fmt.Fprint(w, `{"id":"9995000008"}`)
		case r.URL.Path == summariesPath+"/DocumentReference":
			fmt.Fprint(w, `{"entry":[{"resource":{"resourceType":"DocumentReference"}}]}`)
		default:
			fmt.Fprint(w, `{"resourceType":"Bundle","total":0}`)
		}
	})
	handler := Handler(Config{API: api, Access: Strict, Sessions: memorySessions{}, Ready: func() error { return errors.New("it is starting") }, Now: func() time.Time { return today }})
	var cookies []*http.Cookie
	return func(method, target, form string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(method, "https://node.example"+target, strings.NewReader(form)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for _, c := range cookies {
			r.AddCookie(c)
		}
		handler.ServeHTTP(w, r)
		if len(w.Result().Cookies()) > 0 {
			cookies = w.Result().Cookies()
		}
		return w
	}, role
}

func TestSignInWithSeveralRoles(t *testing.T) {
	ask, role := scripted(nil)
	w := ask("POST", signInPath, "token=abc")
	if c := w.Result().Cookies()[0]; !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteStrictMode || c.MaxAge != 0 {
		t.Errorf("cookie: %v", c)
	}
	if !strings.Contains(w.Body.String(), "Choose your role") {
		t.Fatal(w.Body)
	}
	w = ask("GET", ask("POST", findPath, "q=9995000008").Header().Get("Location"), "")
	if !strings.Contains(w.Body.String(), "Choose your role") {
		t.Fatalf("a search without a role: %s", w.Body)
	}
	ask("POST", signInPath, "role=2")
	record := ask("POST", findPath, "q=9995000008").Header().Get("Location")
	if w = ask("GET", record, ""); *role != "2" || !strings.Contains(w.Body.String(), "user 7 at B2") {
		t.Errorf("in role %q: %s", *role, w.Body)
	}
	if !strings.Contains(w.Body.String(), `data-lasts="600000"`) {
		t.Errorf("the page does not know when the token expires: %s", w.Body)
	}
	if w = ask("GET", strings.Replace(record, personPath, foundPath, 1), ""); w.Code != http.StatusNotFound {
		t.Errorf("what was sealed for another page: %d", w.Code)
	}
	if w = ask("GET", "/", ""); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "it is starting") {
		t.Errorf("the start page of a node that is not ready: %d", w.Code)
	}
}

// A failed or denied request is never shown as an empty result.
func TestFailureIsNotShownAsEmpty(t *testing.T) {
	for _, c := range []struct {
		line, path string
		status     int
		want, not  string
	}{
		{"9995000008", summariesPath + "/DocumentReference", 503, "Allergies: could not be read", "no summary"},
		{"9995000008", summariesPath + "/DocumentReference", 403, "Allergies: not shown to you", "no summary"},
		{"9995000008", "/Bundle", 429, "Allergies: could not be read", "none listed"},
		{"9995000008", "/nothing", 0, "Allergies: could not be read", "none listed"}, // the summary was replaced between two calls
		{"9995000008", "/Task", 503, "Could not be read just now", "None recorded.</p>"},
		{"9995000008", "/DeviceUseStatement", 503, "Could not be read just now", "No implants"},
		{"9995000008", "/DiagnosticReport", 503, "Could not be read just now", "No results recorded"},
		{"9995000008", "/9995000008", 503, "could not be read just now", "No person"},
		{"okafor", "/Patient", 503, "People may be missing", "No person"},
	} {
		ask, _ := scripted(map[string]int{c.path: c.status})
		ask("POST", signInPath, "token=abc")
		ask("POST", signInPath, "role=1")
		page := ask("GET", ask("POST", findPath, "q="+c.line).Header().Get("Location"), "").Body.String()
		if !strings.Contains(page, c.want) || strings.Contains(page, c.not) {
			t.Errorf("%d for %s: want %q and not %q in %s", c.status, c.path, c.want, c.not, page)
		}
	}
}

func TestAFormOfAnEndedSessionChangesNothing(t *testing.T) {
	ask, _ := scripted(nil)
	if w := ask("POST", mergePath+"abc", "reason=1"); !strings.Contains(w.Body.String(), "Nothing was changed") {
		t.Errorf("%d: %s", w.Code, w.Body)
	}
}

func TestAnOpenDocumentClosesWithARestriction(t *testing.T) {
	for level, want := range map[string]int{"U": http.StatusNoContent, "R": http.StatusForbidden} {
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/ssp/document" {
				t.Error("the document was fetched again")
			}
			fmt.Fprintf(w, `{"id":"9995000008","meta":{"security":[{"code":%q}]}}`, level)
		})
		v, w := &view{Config: Config{API: api, Now: time.Now}, pages: parsedPages}, httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Header.Set("Vertebra-Refresh", "1")
		v.document(w, r, session{Token: "abc"}, "?url=a 9995000008")
		if w.Code != want {
			t.Errorf("%s: %d, want %d", level, w.Code, want)
		}
	}
}

func TestEveryReadingOfANameIsSearchedBySound(t *testing.T) {
	for line, want := range map[string]string{
		"anna van der burg 1/2/71": "van der burg", "siobhan o brian 6/5/80": "o brian",
		"okafer margaret adaeze 14/3/62": "okafer",
	} {
		searches := parseSearchLine(line, today).searches(today)
		if !slices.ContainsFunc(searches, func(s search) bool { return s.bySound && s.name.family == want }) {
			t.Errorf("%s: %v", line, searches)
		}
	}
}

func TestAReplacedNumberIsNotCalledAnotherPersons(t *testing.T) {
	api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"id":"9995000016","name":[{"family":"Adeyemi"}]}`)
	})
	v, w := &view{Config: Config{API: api, Now: time.Now}, pages: parsedPages}, httptest.NewRecorder()
	v.found(w, httptest.NewRequest(http.MethodGet, "/", nil), session{Token: "abc"}, "9995000008 okafor")
	if page := w.Body.String(); !strings.Contains(page, "999 500 0008</span> was replaced") {
		t.Error(page)
	}
}
