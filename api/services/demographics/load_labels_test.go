package demographics

import (
	"errors"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

func TestLoadReadsLabelsAndText(t *testing.T) {
	labels := func(codes ...string) string {
		return `"meta":{"security":[{"code":"` + strings.Join(codes, `"},{"code":"`) + `"}]}`
	}
	email := func(value string) string { return `"telecom":[{"system":"email","value":"` + value + `"}]` }
	for _, c := range []struct{ fields, want string }{
		{labels("N"), `[]`},
		{labels("U", "N"), `[]`},
		{labels("HTEST", "U"), `[["U"]]`},
		{labels("U", "R", "M"), `[["R"]]`},
		{labels("V", "R"), `[["V"]]`},
		{labels("R", "PSY"), "'meta/security/1/code'"},
		{`"meta":{"security":[{"system":"urn:local","code":"L"}]}`, "'meta/security/0/code'"},
		{email("no email"), `[]`},
		{email("ida@example.com"), `[["ida@example.com"]]`},
		{email("ida@example"), "'telecom/0/value'"},
		{`"contact":[{` + email("ida.example.com") + `}]`, "'contact/0/telecom/0/value'"},
		{`"name":[{"family":"Ã‘ato"}]`, "'name/0/family'"},
		{`"address":[{"line":["St Johnâ€™s"]}]`, "'address/0/line/0'"},
	} {
		seed, err := ParseSeed([]byte(`{"resourceType":"Patient","id":"9990000018",` + c.fields + `}`))
		got := gjson.GetBytes(seed.body(1), "[meta.security.#.code,telecom.#.value]").Raw
		if issue, rejected := errors.AsType[*fhir.Issue](err); rejected {
			got = issue.Diagnostics
		}
		if !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.fields, got, c.want)
		}
	}
}
