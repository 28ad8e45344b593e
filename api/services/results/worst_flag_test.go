package results

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

func TestAListedReportHasItsWorstFlag(t *testing.T) {
	t.Parallel()
	refer := func(ids string) string {
		var all []string
		for id := range strings.FieldsSeq(ids) {
			all = append(all, `{"reference":"Observation/`+id+`"}`)
		}
		return "[" + strings.Join(all, ",") + "]"
	}
	report := func(tests string) string {
		return `{"resourceType":"DiagnosticReport","status":"final","result":` + refer(tests) + `}`
	}
	test := func(id, flag, more string) string {
		return fmt.Sprintf(`{"resourceType":"Observation","id":%[1]q,"code":{"text":%[1]q},
			"interpretation":[{"coding":[{"code":%q}]}]%s}`, id, flag, more)
	}
	for name, c := range map[string]struct {
		resources []string
		want      string
	}{
		"normal": {[]string{report("Na"), test("Na", "N", "")}, "final"},
		"two are critical": {[]string{report("Na Ca K"), test("Na", "LL", ""), test("Ca", "HH", ""), test("K", "H", "")},
			"final AA Na: Critical low; Ca: Critical high"},
		"the worst is last": {[]string{report("Na K"), test("Na", "L", ""), test("K", "HH", "")},
			"final AA K: Critical high"},
		"in groups that contain each other": {[]string{report("a"), test("a", "N", `,"hasMember":`+refer("b")),
			test("b", "N", `,"hasMember":`+refer("a K")), test("K", "H", "")}, "final A K: High"},
		"a component": {[]string{report("a"), test("a", "N", `,"component":[`+test("K", "LL", "")+`]`)},
			"final AA K: Critical low"},
		"outside any report": {[]string{report("Na"), test("Na", "N", ""), test("K", "H", "")}, "final A K: High"},
		"a test in error":    {[]string{report("K"), test("K", "HH", `,"status":"entered-in-error"`)}, "final"},
		"the second report": {[]string{report("Na"), report("K"), test("Na", "N", ""), test("K", "H", "")},
			"final; final A K: High"},
		"a document in error": {[]string{`{"resourceType":"Composition","status":"entered-in-error"}`, report(""), report("")},
			"entered-in-error; entered-in-error"},
	} {
		bundle, err := fhir.ParseJSON([]byte(`{"entry":[{"resource":` + strings.Join(c.resources, `},{"resource":`) + `}]}`))
		if err != nil {
			t.Fatal(err)
		}
		first := gjson.ParseBytes(reportOf(bundle).JSON())
		var got []string
		for _, listed := range append([]gjson.Result{first}, first.Get("contained").Array()...) {
			flag := listed.Get(`extension.#(url=="` + worstFlagURL + `").valueCodeableConcept`)
			got = append(got, strings.TrimSpace(listed.Get("status").Str+" "+flag.Get("coding.0.code").Str+" "+flag.Get("text").Str))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
