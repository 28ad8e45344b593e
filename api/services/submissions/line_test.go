package submissions

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"vertebra/api/framework/matching"
)

var noon = time.Date(2026, 11, 4, 12, 0, 0, 0, time.UTC)

// visit returns an Encounter. number is JSON, and members begin with a comma. The status defaults to finished.
func visit(id, number, members string) string {
	if !strings.Contains(members, `"status"`) {
		members += `,"status":"finished"`
	}
	return fmt.Sprintf(`{"resourceType":"Encounter","identifier":[{"system":"urn:visits","value":%q}],"subject":{"identifier":{"value":%s}}%s}`, id, number, members)
}

const traced = `{"resourceType":"Observation","id":"own","meta":{"versionId":"3","source":"lab"},"identifier":[{"value":"o-1"}],"status":"final","code":{"text":"Weight"},"contained":[` +
	`{"resourceType":"Patient","id":"p","name":[{"use":"maiden","family":"Holt"},{"family":"Kenworth","given":["Megan","Ann"]}],"gender":"female","birthDate":"1987-10-21",` +
	`"identifier":[{"system":"urn:hospital","value":"9995939339"}],"address":[{"use":"work","postalCode":"N1 1AA"},{"use":"home","postalCode":"LS1 4AP"}]},` +
	`{"resourceType":"Device","id":"d"}],"subject":{"reference":"#p","display":"Megan Kenworth"},"performer":[{"reference":"#p","display":"Megan Kenworth"}]}`

func TestLineErrors(t *testing.T) {
	const n = `"9995939339"`
	for text, want := range map[string]reason{
		visit("1", n, ""):                0,
		visit("1", `"999 593 9339"`, ""): 0,
		visit("1", `9995939339`, ""):     badContent,
		visit("1", n, `,"period":{"start":"2026-10-01T09:00:00Z","end":"2026-10-01"}`):                                            0,
		visit("1", `"1"`, `,"status":"entered-in-error"`):                                                                         0,
		`{"resourceType":"Condition","identifier":[{"value":"1"}],"verificationStatus":{"coding":[{"code":"entered-in-error"}]}}`: 0,
		`[]`:                          notJSON,
		`{"resourceType":`:            notJSON,
		visit("1", n, `,"subject":1`): notJSON,
		`{"resourceType":"Patient"}`:  wrongType,
		visit(" ", n, ""):             noIdentifier,
		visit("1", `null`, ""):        noSubject,
		visit("1", n+`,"system":"urn:hospital"`, ""):                         noSubject,
		strings.Replace(traced, `"id":"p"`, `"id":"q"`, 1):                   noSubject,
		visit("1", `"9995939330"`, ""):                                       badNumber,
		visit("1", n, `,"period":{"start":"2026-02-30"}`):                    badDate,
		visit("1", n, `,"period":"2026-10-01"`):                              badDate,
		strings.Replace(traced, `"id":"own"`, `"issued":"1/10/2026"`, 1):     badDate,
		visit("1", n, `,"period":{"start":"2026-10-02","end":"2026-10-01"}`): backwardPeriod,
		strings.Replace(traced, "1987-10-21", "21.10.1987", 1):               badBirthDate,
	} {
		l := line{text: []byte(text)}
		if got := l.parse("RR8"); got != want || (l.id == "") != (want != 0) {
			t.Errorf("reason %d, want %d: %s", got, want, text)
		}
	}
}

func TestWhatIsStoredOfALine(t *testing.T) {
	l, other := line{text: []byte(traced)}, line{text: []byte(traced)}
	if l.parse("RR8") != 0 || other.parse("RR9") != 0 || l.id == other.id {
		t.Fatal(l.id, other.id)
	}
	details := matching.Details{Names: []matching.Name{{Family: "Kenworth", Given: "Megan", Further: "Ann"}, {Family: "Holt"}}, Gender: "female", Birth: "1987-10-21", Postcode: "LS1 4AP"}
	if !reflect.DeepEqual(l.details, details) || l.byNumber {
		t.Errorf("%+v", l.details)
	}
	if l.owner.Subject != "activity/RR8/26" || !strings.HasPrefix(l.owner.Rest, "o-1\x00") {
		t.Errorf("the owner is %s, %q", string(l.owner.Subject), l.owner.Rest)
	}
	// Changing how the ID is derived would duplicate every stored resource.
	want := `{"resourceType":"Observation","id":"07baa4e60f26ee5b532c6253ee55fe5a","meta":{"lastUpdated":"2026-11-04T12:00:00.000Z","source":"lab"},"identifier":[{"value":"o-1"}],"status":"final","code":{"text":"Weight"},` +
		`"performer":[{"reference":"Patient/9993997404"}],"contained":[{"resourceType":"Device","id":"d"}],` +
		`"subject":{"reference":"Patient/9993997404","identifier":{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9993997404"}}}`
	if got := string(l.body("9993997404", noon)); got != want {
		t.Error(got)
	}
}

func TestAReportListsTheFirstFaults(t *testing.T) {
	var r report
	for n := range int64(maxListed + 5) {
		r.add(n+1, lineResult{outcome: rejected, reason: wrongType})
	}
	lines := strings.Split(string(r.ndjson()), "\n")
	if len(lines) != maxListed+2 || !strings.HasPrefix(lines[0], `{"lines":10005,`) || !strings.HasPrefix(lines[maxListed], `{"line":10000,"code":"type",`) {
		t.Error(len(lines), lines[0])
	}
}
