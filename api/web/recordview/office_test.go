package recordview

import (
	"fmt"
	"io"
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
		{home, `"address":[{"postalCode":"LS1 6AE","id":"2","line":["7 Mill Lane"]}]`, ""},
		{`"address":[{"line":["Flat 1, 23 High Street"]}]`, `"address":[{"line":["Flat 12, 3 High Street"]}]`,
			"Address: 1, 23 12, 3"},
		{`"name":[{"family":"Macdonald"}]`, `"name":[{"family":"MacDonald"}]`, "Name: Macdonald MacDonald"},
		{`"name":[{"given":["Ann","Mary"]}]`, `"name":[{"given":["Mary","Ann"]}]`, "Name:"},
		{`"contact":[{"relationship":[{"coding":[{"system":"x/v2-0131","code":"C"}]}]}]`, "",
			"In an emergency: relationship: Emergency contact (C in v2-0131)"},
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

// An unknown outcome must keep its request ID and its preview, so that sending the form again cannot start a second
// operation. That must not depend on reading the records, which fails too.
func TestDecisionAfterAnError(t *testing.T) {
	const first = "11c46f5f-cdef-4865-94b2-0ee0edcc26da"
	pages := map[string]func(officeRequest){
		"merge": officeRequest.merge, "unmerge": officeRequest.unmerge, "not-duplicate": officeRequest.pair,
	}
	for operation, serve := range pages {
		for status, unknown := range map[int]bool{409: false, 412: false, 429: true, 503: true, 504: true} {
			changes := 0
			api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				state := gjson.GetBytes(body, `parameter.#(name=="preview-state").valueString`).Str
				if strings.HasSuffix(r.URL.Path, "$"+operation) && r.Header.Get("X-Request-ID") == first && state == "s1" {
					changes++
				}
				w.WriteHeader(status)
			})
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
			r.PostForm = url.Values{"request": {first}, "seen": {"s1"}, "reason": {"case 1"}}
			serve(officeRequest{view: &view{Config: Config{API: api, Now: time.Now}, pages: parsedPages}, w: w, r: r})
			fields := fmt.Sprint(groupsOf(`type="hidden" name="\w+" value="([^"]*)`, w.Body.String()))
			repeatable := strings.Contains(w.Body.String(), "may or may not") && fields == "[case 1 "+first+" s1]"
			if changes != 1 || repeatable != unknown {
				t.Errorf("%s, %d: %d changes, and the page %s", operation, status, changes, w.Body)
			}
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
