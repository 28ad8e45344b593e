package recordview

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

func TestComparisonMarksOnlyKnownDifferences(t *testing.T) {
	const home = `"address":[{"line":["7 Mill Lane"],"postalCode":"LS1 6AE"}]`
	for _, c := range []struct{ a, b, want string }{
		{home, `"address":[{"line":["7 MILL LANE"],"postalCode":"LS16AE"}]`, ""},
		{home, `"address":[{"line":["9 Mill Lane"],"postalCode":"LS1 6AE"}]`, "Address: 7 9"},
		{`"gender":"male"`, "", "Gender: male"},
		{`"multipleBirthInteger":1`, `"multipleBirthInteger":2`, "Birth order: 1 2"},
		{`"deceasedDateTime":"2024-11-02"`, "", "Died: 02-Nov-2024"},
		{`"name":[{"family":"Lee","given":["Kim"]}]`, `"name":[{"family":"Kim","given":["Lee"]}]`, "Name:"},
		{home, `"meta":{"security":[{"code":"R"}]}`, "Restriction: unrestricted restricted"},
	} {
		patient := func(fields string) web.Patient {
			return web.Patient{Result: gjson.Parse("{" + fields + "}"), Now: today}
		}
		var got []string
		for _, row := range compareRows(patient(c.a), patient(c.b)) {
			if row.Differs {
				got = append(got, row.Label+":")
			}
			for _, line := range append(row.Cells[0].Lines, row.Cells[1].Lines...) {
				for _, word := range line {
					if word.Marked {
						got = append(got, word.Text)
					}
				}
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s and %s: %q, want %q", c.a, c.b, got, c.want)
		}
	}
}

// An unknown outcome must keep its request ID, so that sending the form again cannot start a second operation.
func TestDecisionAfterAnError(t *testing.T) {
	const first = "11c46f5f-cdef-4865-94b2-0ee0edcc26da"
	for status, want := range map[int]string{409: "Nothing was changed", 503: "may or may not", 504: "may or may not"} {
		api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if id := r.Header.Get("X-Request-ID"); id != first {
				t.Errorf("the request ID is %q", id)
			}
			w.WriteHeader(status)
		})
		r := httptest.NewRequest(http.MethodPost, "/", nil)
		r.PostForm = url.Values{"request": {first}, "reason": {"case 1"}}
		form, done := officeRequest{view: &view{Config: Config{API: api}}, r: r}.decide(nil, "merge")
		if done || !strings.Contains(form.Problem, want) || (form.RequestID == first) != (status >= 500) {
			t.Errorf("%d: %+v", status, form)
		}
	}
}

func TestOperationInProgressIsNotShownAsComplete(t *testing.T) {
	for status, want := range map[int]string{200: "were merged", 202: "in progress", 409: "not made", 503: "not be read"} {
		api := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		v, w := &view{Config: Config{API: api}, pages: web.Parse(templates)}, httptest.NewRecorder()
		officeRequest{v, officeCase{Operation: "merge"}, w, httptest.NewRequest(http.MethodGet, "/", nil), session{}}.outcome()
		if heading := fmt.Sprint(groupsOf(`<h1[^>]*>(.*?)</h1>`, w.Body.String())); !strings.Contains(heading, want) {
			t.Errorf("%d: %s", status, heading)
		}
	}
}

func TestOfficeRejectsFormsFromOtherSites(t *testing.T) {
	api := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the API was called") })
	config := Config{API: api, Access: Sandbox, Sessions: memorySessions{}, Now: time.Now}
	handler := Handler(config)
	s, signIn := session{Token: "abc"}, httptest.NewRecorder()
	(&view{Config: config}).begin(signIn, httptest.NewRequest(http.MethodGet, "/", nil), &s)
	for _, path := range []string{pairPath, mergePath, unmergePath, reviewPath} {
		r, w := httptest.NewRequest(http.MethodPost, s.seal(path, "{}"), nil), httptest.NewRecorder()
		r.AddCookie(signIn.Result().Cookies()[0])
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusForbidden {
			t.Errorf("%s: %d", path, w.Code)
		}
	}
}
