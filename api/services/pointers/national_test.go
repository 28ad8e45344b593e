package pointers

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
)

const (
	static = `{"url":"` + stabilityURL + `","valueCodeableConcept":{"coding":[{"system":"` + stabilitySystem +
		`","code":"static","display":"Static"}]}}`
	direct = `{"url":"` + mechanismURL + `","valueCodeableConcept":{"coding":[{"system":"` + mechanismSystem +
		`","code":"Direct"}]}}`
	generalMedicine = `{"system":"http://snomed.info/sct","code":"394802001"}`
	setting         = `,"context":{"practiceSetting":{"coding":[` + generalMedicine + `]}}`
	crisisPlan      = `"736253002","display":"Mental health crisis plan"`
	// nationalPointer breaks no national rule.
	nationalPointer = `{"resourceType":"DocumentReference","id":"Y05868-1","status":"current",
		"subject":{"identifier":{"system":"` + numberSystem + `","value":"9000000009"}},
		"type":{"coding":[{"system":"http://snomed.info/sct","code":` + crisisPlan + `}]},
		"category":[{"coding":[{"system":"http://snomed.info/sct","code":"734163000","display":"Care plan"}]}],
		"author":[{"identifier":{"value":"RR8","system":"` + odsSystem + `"}}],
		"custodian":{"identifier":{"system":"` + odsSystem + `","value":"Y05868"}},
		"content":[{"extension":[` + static + `],"format":{"code":"urn:nhs-ic:unstructured"},
			"attachment":{"contentType":"application/pdf","url":"https://records.example/1"}}]` + setting + `}`
)

func TestNationalRules(t *testing.T) {
	parsers := map[string]func([]byte, Requester) (Draft, error){
		"create": ParseCreate, "upsert": ParseUpsert,
		"update": func(body []byte, q Requester) (Draft, error) { return ParseUpdate("Y05868-1", body, q) },
	}
	for _, c := range []struct {
		edits []string
		want  string
	}{
		{nil, ""},
		{[]string{static, direct + "," + static}, ""},
		{[]string{static, static + "," + direct}, ""},
		{[]string{static, direct}, `pointer-stability="content[0].extension"`},
		{[]string{"application/pdf", "image/png"}, `pointer-content-type="content[0].attachment.contentType"`},
		{[]string{`"contentType":"application/pdf",`, ""}, `pointer-content-type="content[0].attachment.contentType"`},
		{[]string{`"format":{"code":"urn:nhs-ic:unstructured"},`, ""}, `pointer-format="content[0].format"`},
		{[]string{unstructured, structured}, `pointer-format="content[0].format.code"`},
		{[]string{"application/pdf", "text/html"}, `pointer-format="content[0].format.code"`},
		{[]string{"application/pdf", "text/html", unstructured, recordContact}, ""},
		{[]string{"application/pdf", "application/json+fhir", unstructured, structured}, ""},
		{[]string{setting, ""}, `pointer-setting="context"`},
		{[]string{generalMedicine, generalMedicine + "," + generalMedicine}, `pointer-setting="context.practiceSetting"`},
		{[]string{generalMedicine, `{"system":"urn:local","code":"1"}`}, `pointer-setting="context.practiceSetting"`},
		{[]string{`"RR8","system":"` + odsSystem + `"`, `"RR8"`}, `pointer-author="author[0].identifier.system"`},
		{[]string{"RR8", "RR8.001"}, `pointer-author="author[0].identifier.value"`},
		{[]string{"RR8", "ABCDEFGHIJKLM"}, `pointer-author="author[0].identifier.value"`},
		{[]string{crisisPlan, `"736253002"`}, `pointer-type-display="type.coding[0].display"`},
		{[]string{crisisPlan, `"736253002","display":"Advance care plan"`}, `pointer-type-display="type.coding[0].display"`},
		{[]string{crisisPlan, `"736366004","display":"Advance care plan"`}, ""},
		{[]string{crisisPlan, `"3457005"`, `"734163000","display":"Care plan"`, `"419891008","display":"Record artifact"`}, ""},
	} {
		body := strings.NewReplacer(c.edits...).Replace(nationalPointer)
		for name, parse := range parsers {
			got := "not checked"
			q := Requester{ODS: "Y05868", Types: KnownTypes(), national: func(faults validate.Faults) error {
				got = faults.Warn(fhir.Response{}).Header[validate.WarningHeader]
				return nil
			}}
			if _, err := parse([]byte(body), q); err != nil || got != c.want {
				t.Errorf("%s with %q: got %s, %v; want %s", name, c.edits, got, err, c.want)
			}
		}
	}
}

func TestInvalidRetrievalMechanisms(t *testing.T) {
	for extensions, want := range map[string]string{
		direct + "," + direct:                                    "content[0].extension",
		strings.Replace(direct, `"Direct"`, `"Post"`, 1):         "content[0].extension",
		strings.Replace(direct, mechanismSystem, "urn:other", 1): "content[0].extension",
		`{"url":"` + mechanismURL + `","valueString":"Direct"}`:  "content[0].extension",

		direct + "," + strings.Replace(static, `"static"`, `"fluid"`, 1): "content[0].extension[1].valueCodeableConcept.coding[0].code",
	} {
		body := strings.Replace(nationalPointer, static, extensions, 1)
		_, err := ParseCreate([]byte(body), Requester{ODS: "Y05868", Types: KnownTypes()})
		issue, ok := errors.AsType[*fhir.Issue](err)
		if !ok || issue.Type != "value" || issue.Expression[0] != want {
			t.Errorf("%s: got %+v, want an error at %s", extensions, issue, want)
		}
	}
}

func TestSearchByCategory(t *testing.T) {
	const plan, chart = snomed + "|" + carePlan, snomed + "|" + observations
	q := Requester{ODS: "Y05868", Types: KnownTypes()}
	p := storedPointer{attributes: attributes{organisation: q.ODS, category: plan, kind: q.Types[0]}}
	for _, audience := range []Audience{Producer, Consumer} {
		for categories, want := range map[string]bool{"": true, plan: true, chart + "," + plan: true, chart: false, ",": false} {
			s, err := ParseSearch(audience, map[string][]string{
				paramSubject: {numberSystem + "|9000000009"}, paramCategory: {categories}, paramSummary: {"count"},
			}, q)
			if err != nil || s.matches(p) != want || s.pageQuery("").Get(paramCategory) != categories {
				t.Errorf("audience %d, categories %q: matches %v, %v", audience, categories, s.matches(p), err)
			}
			const count = `{"resourceType":"Bundle","type":"searchset","total":1}`
			if got := string(s.bundle([]storedPointer{p}, "")); got != count {
				t.Errorf("the count is %s", got)
			}
		}
	}
}
