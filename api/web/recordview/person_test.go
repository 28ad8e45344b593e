package recordview

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api/web"
)

// reply is a response of the fake API.
type reply struct {
	status int
	body   string
}

func bundleOf(resources ...string) reply {
	return reply{200, `{"entry":[{"resource":` + strings.Join(resources, `},{"resource":`) + `}]}`}
}

// renderPerson returns the page of a patient with the given fields. replies maps suffixes of paths or queries to
// responses, and every other search finds nothing.
func renderPerson(s session, fields string, replies map[string]reply) string {
	return render((*view).person, "9995000008", s, fields, replies)
}

var parsedPages = web.Parse(templates)

// render is like renderPerson, but for any page with a sealed URL.
func render(page func(*view, http.ResponseWriter, *http.Request, session, string), about string, s session,
	fields string, replies map[string]reply) string {
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := reply{200, `{"total":0}`}
		if r.URL.Path == patientsPath+"/9995000008" {
			response.body = `{"id":"9995000008",` + fields + `}`
		}
		for suffix, one := range replies {
			if strings.HasSuffix(r.URL.Path, suffix) || strings.HasSuffix(r.URL.RawQuery, suffix) {
				response = one
			}
		}
		w.WriteHeader(response.status)
		fmt.Fprint(w, response.body)
	})
	v := &view{Config: Config{API: api, Now: func() time.Time { return today }}, pages: parsedPages}
	w := httptest.NewRecorder()
	page(v, w, httptest.NewRequest(http.MethodGet, "/", nil), s, about)
	return w.Body.String()
}

// groupsOf returns the first group of each match.
func groupsOf(pattern, html string) (groups []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(html, -1) {
		groups = append(groups, match[1])
	}
	return groups
}

func withoutTags(html string) string {
	return strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(html, " ")), " ")
}

const (
	adult          = `"birthDate":"1962-03-14"`
	restricted     = `"meta":{"security":[{"code":"R"}]}`
	pointersSuffix = "consumer/FHIR/R4/DocumentReference"
)

func TestEveryKindOfDeathIsInTheBanner(t *testing.T) {
	notification := func(code string) string {
		return `,"extension":[{"url":"x/Extension-UKCore-DeathNotificationStatus","extension":[` +
			`{"url":"deathNotificationStatus","valueCodeableConcept":{"coding":[{"code":"` + code + `"}]}}]}]`
	}
	const date = `,"deceasedDateTime":"2024-11-02T10:00:00Z"`
	for fields, want := range map[string]string{
		date:                       "Deceased Died 02-Nov-2024",
		date + notification("2"):   "Deceased Died 02-Nov-2024 Confirmed by a registrar",
		notification("1"):          "Deceased Died (date not recorded) Reported, but not yet confirmed by a registrar",
		`,"deceasedBoolean":true`:  "Deceased Died (date not recorded)",
		`,"deceasedBoolean":false`: "",
		notification("U"):          "",
	} {
		html := renderPerson(session{}, adult+fields, nil)
		if got := withoutTags(strings.Join(groupsOf(`(<p class="deceased".*?</p>)`, html), "")); got != want {
			t.Errorf("%s: the banner says %q, want %q", fields, got, want)
		}
		for _, living := range []string{`(Ask the person)`, `\((\d+) years\)`} {
			if shown := groupsOf(living, html) != nil; shown != (want == "") {
				t.Errorf("%s: %s is shown: %v", fields, living, shown)
			}
		}
	}
}

func TestEveryPanelHasAJumpLink(t *testing.T) {
	baby := `"birthDate":"` + today.Format(time.DateOnly) + `"`
	for _, fields := range []string{adult, baby, restricted} {
		for _, own := range []bool{false, true} {
			html := renderPerson(session{Patient: own}, fields, nil)
			panels := groupsOf(`<section class="panel[^"]*"(?: id="([^"]*)")?`, html)
			links := groupsOf(`href="#([^"]*)"`, strings.Join(groupsOf(`(?s)<nav class="jump"(.*?)</nav>`, html), ""))
			if len(panels) == 0 || !slices.Equal(links, panels) {
				t.Errorf("%s, own record %v: the links %q do not match the panels %q", fields, own, links, panels)
			}
		}
	}
}

func TestPrescriptionsShowDoses(t *testing.T) {
	task := bundleOf(`{"resourceType":"Task","focus":{"identifier":{"value":"A"}},
		"input":[{"valueReference":{"identifier":{"value":"1"},"display":"Prednisolone"}}]}`)
	order := func(prescription, item, dosages, quantity string) string {
		return fmt.Sprintf(`{"resourceType":"MedicationRequest","groupIdentifier":{"value":%q},"identifier":[{"value":%q}],
			"dosageInstruction":[%s],"dispenseRequest":{"quantity":{%s}}}`, prescription, item, dosages, quantity)
	}
	const (
		wrong    = `{"text":"wrong"}`
		withheld = "The dose and quantity are not shown to you."
		failed   = "The dose and quantity could not be read just now."
	)
	for _, c := range []struct {
		name   string
		orders reply
		want   string
	}{
		{"among other items", bundleOf(order("A", "1", `{"text":"<5 ml"}`, `"value":2.50,"unit":"ml"`),
			order("B", "1", wrong, ""), order("A", "2", wrong, "")), "&lt;5 ml Quantity 2.50 ml"},
		{"a reducing course", bundleOf(order("A", "1", `{"sequence":10,"text":"one daily"},
			{"sequence":2,"text":"two at 8"},{"sequence":2,"text":"one at noon"}`, "")),
			"two at 8 and one at noon then one daily"},
		{"instructions", bundleOf(order("A", "1",
			`{"text":"one","additionalInstruction":[{"text":"with food"}],"patientInstruction":"do not stop"}`, "")),
			"one; with food; do not stop"},
		{"only codes", bundleOf(order("A", "1", `{"sequence":1}`, `"value":20,"code":"428673006"`)),
			"not given in words: see the prescription Quantity 20 (unit code 428673006)"},
		{"none recorded", bundleOf(order("A", "1", "", "")), "not recorded Quantity not recorded"},
		{"forbidden", reply{status: 403}, withheld},
		{"suppressed", bundleOf(`{"resourceType":"OperationOutcome","issue":[{"code":"suppressed"}]}`), withheld},
		{"unavailable", reply{status: 503}, failed},
		{"missing", bundleOf(order("B", "1", wrong, "")), failed},
	} {
		text := withoutTags(renderPerson(session{}, adult, map[string]reply{"/Task": task, "/$everything": c.orders}))
		if !strings.Contains(text, "Prednisolone Dose "+c.want) {
			t.Errorf("%s: want %q in %s", c.name, c.want, text)
		}
	}
}

func TestExampleIsCompletedAfterTheBrowserLeaves(t *testing.T) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	writes := 0
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Context().Err() != nil:
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
		case r.URL.Path != "/sandbox/v1/token":
			writes++
			leave()
		}
	})
	Handler(Config{API: api, Access: Sandbox, Sessions: memorySessions{}, Now: func() time.Time { return today }}).
		ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/records/example", nil))
	if want := len(exampleSteps("")); writes != want {
		t.Errorf("%d of %d steps ran", writes, want)
	}
}
