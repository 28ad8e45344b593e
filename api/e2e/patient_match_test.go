package e2e

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/cluster/clustertest"
)

// matchBody returns the Parameters of Patient/$match, without the details that are empty.
func matchBody(d details, parameters ...string) string {
	patient := `"resourceType":"Patient"`
	for _, element := range [][2]string{
		{d.number, `"identifier":[{"system":"https://fhir.nhs.uk/Id/nhs-number","value":%q}]`},
		{d.gender, `"gender":%q`}, {d.birth, `"birthDate":%q`}, {d.postcode, `"address":[{"postalCode":%q}]`},
	} {
		if element[0] != "" {
			patient += "," + fmt.Sprintf(element[1], element[0])
		}
	}
	if d.family != "" {
		patient += fmt.Sprintf(`,"name":[{"family":%q,"given":["%s"]}]`, d.family, strings.ReplaceAll(d.given, " ", `","`))
	}
	all := append([]string{`{"name":"resource","resource":{` + patient + `}}`}, parameters...)
	return `{"resourceType":"Parameters","parameter":[` + strings.Join(all, ",") + `]}`
}

func TestPatientMatch(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		paul := details{nth(8), "Sutcliffe", "Paul", "male", "1968-09-12", "HD2 1AB"}
		vera := details{nth(9), "Crabtree", "Vera", "female", "1950-10-11", "HD3 3AB"}
		old := winifred.but(func(d *details) { d.number = nth(10) })
		gone := harold.but(func(d *details) { d.number = nth(11) })
		s.load(winifred.plain(), george.plain(), georgeII.plain(), harold.plain(), paul.line("R", "", ""), vera.line("V", "", ""),
			mergedInto(old, winifred.number), gone.line("U", "", `"invalidated":true`))
		anywhere := func(d details) details { return unnumbered(d).but(func(d *details) { d.postcode = "" }) }
		const worker, certainOnly = "user:clinician", `{"name":"onlyCertainMatches","valueBoolean":true}`
		for _, c := range []struct{ name, as, body, want string }{
			{"exact details, of two records", worker, matchBody(unnumbered(winifred)), winifred.number + " certain"},
			{"a merged number", worker, matchBody(details{number: old.number, birth: old.birth}), winifred.number + " certain"},
			{"a misspelt name", worker, matchBody(unnumbered(winifred).but(func(d *details) { d.family = "Arkright" })), winifred.number + " probable"},
			{"a misspelt name is not certain", worker, matchBody(unnumbered(winifred).but(func(d *details) { d.family = "Arkright" }), certainOnly), ""},
			{"another patient's number", worker, matchBody(winifred.but(func(d *details) { d.number = harold.number })), winifred.number + " probable"},
			{"a name and a birth date", worker, matchBody(details{family: "Ormerod", given: "Harold", birth: harold.birth}), harold.number + " probable"},
			{"namesakes", worker, matchBody(anywhere(george)), george.number + " probable " + georgeII.number + " probable"},
			{"count", worker, matchBody(anywhere(george), `{"name":"count","valueInteger":1}`), george.number + " probable"},
			{"namesakes, for an application", "app", matchBody(anywhere(george), `{"name":"count","valueInteger":1}`), "TOO_MANY_MATCHES"},
			{"the postcode decides", "app", matchBody(unnumbered(georgeII)), georgeII.number + " certain"},
			{"an invalidated number", worker, matchBody(gone), ""},
			{"restricted", worker, matchBody(anywhere(paul)), paul.number + " certain"},
			{"restricted, with the postcode", worker, matchBody(unnumbered(paul)), ""},
			{"restricted, by number", worker, matchBody(paul), paul.number + " certain"},
			{"very restricted", worker, matchBody(vera), vera.number + " possible"},
			{"very restricted, with wrong details", worker, matchBody(details{"", "Crabtree", "Tom", "male", vera.birth, "M1 1AE"}), vera.number + " possible"},
			{"very restricted, by number", worker, matchBody(details{number: vera.number, birth: vera.birth}), ""},
			{"a patient", "patient-access", matchBody(winifred), "ACCESS_DENIED"},
			{"no birth date", worker, matchBody(details{family: "Ormerod"}), "MISSING_VALUE"},
			{"only a birth date", worker, matchBody(details{birth: harold.birth}), "INVALID_SEARCH_DATA"},
			{"an invalid number", worker, matchBody(harold.but(func(d *details) { d.number = "9000000000" })), "INVALID_VALUE"},
			{"count 0", worker, matchBody(harold, `{"name":"count","valueInteger":0}`), "INVALID_VALUE"},
			{"a repeated parameter", worker, matchBody(harold, certainOnly, certainOnly), "INVALID_VALUE"},
			{"a bare Patient", worker, `{"resourceType":"Patient"}`, "INVALID_VALUE"},
		} {
			w := s.ask(c.as, "POST", pds+"/Patient/$match", c.body)
			response := s.expect(w, w.Code)
			got := response.Get("issue.0.details.coding.0.code").Str
			for _, entry := range response.Get("entry").Array() {
				got += " " + entry.Get("resource.id").Str + " " + entry.Get("search.extension.0.valueCode").Str
				if score := entry.Get("search.score").Float(); score <= 0 || score > 1 || entry.Get("search.mode").Str != "match" {
					t.Errorf("%s: %s", c.name, entry.Get("search"))
				}
			}
			if body := w.Body.String(); strings.TrimSpace(got) != c.want || strings.Contains(body, "HD2") || strings.Contains(body, "Vera") {
				t.Errorf("%s: got %q, want %q: %.600s", c.name, got, c.want, body)
			}
		}
	})
}
