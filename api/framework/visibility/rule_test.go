package visibility

import (
	"encoding/json"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
)

var allPaths = []Path{Read, RecordSearch, Export, PseudonymisedExport, Recall}

func TestUndeclaredTypeIsInvisible(t *testing.T) {
	t.Parallel()
	policy := NewPolicy([]Rule{{Type: "Encounter", Unrestricted: Read}})
	for _, path := range allPaths {
		for _, hidden := range []*people.Redaction{nil, people.NumberOnly()} {
			if body, err := policy.Rule("Specimen").Show(path, hidden, []byte(`{"resourceType":"Specimen"}`)); body != nil || err != nil {
				t.Errorf("path %d shows %s, error %v", path, body, err)
			}
		}
	}
}

func TestRuleAllowsOnlyItsPaths(t *testing.T) {
	t.Parallel()
	rule := Rule{Type: "Encounter", Unrestricted: Read | Export | RecordSearch, Restricted: Read | Export, VeryRestricted: Read}
	for security, allowed := range map[people.Security]Path{
		0: rule.Unrestricted, people.Unrestricted: rule.Unrestricted, people.Restricted: rule.Restricted,
		people.VeryRestricted: Read, 'X': Read,
	} {
		for _, path := range allPaths {
			if got := rule.Allows(path, security); got != (allowed&path != 0) {
				t.Errorf("confidentiality %q, path %d: allowed = %v", security, path, got)
			}
		}
	}
}

func TestShowRedactsResourcesAndBundles(t *testing.T) {
	t.Parallel()
	rule := Rule{Type: "Encounter", Unrestricted: Read, Restricted: Read, VeryRestricted: Read,
		Redact: func(resource *fhir.Value) { resource.Delete("location") }}
	const (
		stored = `{"resourceType":"Encounter","location":1,"subject":{"reference":"Patient/1","display":"Ann"}}`
		shown  = `{"resourceType":"Encounter","subject":{"reference":"Patient/1"}}`
		other  = `{"resourceType":"Procedure","location":1}`
	)
	bundle := func(first string) string {
		return `{"resourceType":"Bundle","type":"searchset","entry":[{"resource":` + first + `},{"resource":` + other + `},{"fullUrl":"urn:a"}]}`
	}
	for in, want := range map[string]string{stored: shown, bundle(stored): bundle(shown)} {
		if got, err := rule.Show(Read, people.NumberOnly(), []byte(in)); string(got) != want || err != nil {
			t.Errorf("got %s, error %v; want %s", got, err, want)
		}
		if got, _ := rule.Show(Read, nil, []byte(in)); string(got) != in {
			t.Errorf("an unrestricted patient's resource became %s", got)
		}
	}
}

// A list may exceed the parser's limits, and the details in one entry are not struck out of another.
func TestShowRedactsTheEntriesOfAListSeparately(t *testing.T) {
	t.Parallel()
	const (
		visit = `{"resource":{"resourceType":"Task","extension":[{"url":"urn:a","valueAddress":{"postalCode":"TD15 1AB"}}]}}`
		guess = `,{"resource":{"resourceType":"Task","description":"TD15 1AB","input":[1,2,3,4,5,6,7,8,9,10]}}`
		count = fhir.MaxValues / 10
	)
	list := `{"resourceType":"Bundle","type":"searchset","entry":[` + visit + strings.Repeat(guess, count) + `]}`
	got, err := Rule{Type: "Task", VeryRestricted: Read}.Show(Read, people.NumberOnly(), []byte(list))
	if err != nil || !json.Valid(got) || strings.Count(string(got), "TD15 1AB") != count {
		t.Errorf("error %v: %.400s", err, got)
	}
}

func TestInconsistentRulesAreRejected(t *testing.T) {
	t.Parallel()
	const pseudonymised = PseudonymisedExport
	for want, rules := range map[string][]Rule{
		"names no type":   {{}},
		"declared twice":  {{Type: "A"}, {Type: "A"}},
		"discloses more":  {{Type: "A", Restricted: Read}},
		"puts restricted": {{Type: "A", Unrestricted: pseudonymised, Restricted: pseudonymised}},
		"does not list":   {{Type: "A", Unrestricted: pseudonymised}},
		"recalls miss":    {{Type: "A", Unrestricted: Recall, Restricted: Recall}},
	} {
		func() {
			defer func() {
				if got, _ := recover().(string); !strings.Contains(got, want) {
					t.Errorf("panic %q, want one with %q", got, want)
				}
			}()
			NewPolicy(rules)
		}()
	}
}
