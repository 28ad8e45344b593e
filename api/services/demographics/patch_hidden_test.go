package demographics_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/services/demographics"
)

// TestPatchConcealed checks that hidden extensions shift no index, appear in no error, and survive a patch.
func TestPatchConcealed(t *testing.T) {
	const reason = "extension.3.extension.0.valueCodeableConcept.coding.0.code"
	s := shelfWith(t, func(tree *fhir.Value) {
		if list := tree.Get("extension"); len(list.List()) == 5 {
			list.Items[4].Get("extension").At(0).Get("valueCodeableConcept").Get("coding").At(0).Set("code", fhir.NewString("AFN"))
			list.Items = slices.Insert(list.Items, 0, fhir.NewObject(fhir.Property{Name: "url", Value: fhir.NewString("https://hl7.org/fhir/R4/consent.html")}))
		}
	})
	for _, place := range []string{"0", "4"} {
		_, err := decidePatch(s, patchRequest(fullNumber, 4, `{"op":"test","path":"/extension/`+place+`","value":{}}`))
		if text := issueOf(err); !strings.Contains(text, "is not equal") || strings.Contains(text, "consent") || strings.Contains(text, "AFN") {
			t.Errorf("a failed test of extension %s: %s", place, text)
		}
	}
	seen, err := demographics.Read(s, worker, fullNumber)
	if err != nil {
		t.Fatal(err)
	}
	d, err := decidePatch(s, patchRequest(fullNumber, 4,
		`{"op":"test","path":"/extension/4","value":`+gjson.GetBytes(seen.Body, "extension.4").Raw+`},`+
			`{"op":"test","path":"/extension/0/url","value":"`+uk+`NominatedPharmacy"},{"op":"remove","path":"/extension/0"}`))
	if err != nil {
		t.Fatal(issueOf(err))
	}
	if got := gjson.GetBytes(d.Answer.Body, "extension.#").Int(); got != 4 || get(t, d.Answer.Body, reason) != "ORR" {
		t.Errorf("answered with %s", d.Answer.Body)
	}
	if stored := d.Mutation.Writes[0].Body; get(t, stored, reason) != "AFN" || !strings.Contains(string(stored), "consent.html") {
		t.Errorf("stored is %s", stored)
	}
}

// TestPatchCountsAsTheClientDoes checks that indexes refer to a restricted patient's visible extensions, and that a
// hidden one cannot be duplicated.
func TestPatchCountsAsTheClientDoes(t *testing.T) {
	s := shelfWith(t, security("R"))
	seen, err := demographics.Read(s, registrar, fullNumber)
	if err != nil {
		t.Fatal(err)
	}
	for i, e := range gjson.GetBytes(seen.Body, "extension").Array() {
		item := fmt.Sprintf("/extension/%d", i)
		request := patchRequest(fullNumber, 4, `{"op":"test","path":"`+item+`/url","value":`+e.Get("url").Raw+`},{"op":"remove","path":"`+item+`"}`)
		request.Caller = registrar
		d, err := decidePatch(s, request)
		if err != nil {
			t.Errorf("%s: %s", e.Get("url"), issueOf(err))
			continue
		}
		if stored := string(d.Mutation.Writes[0].Body); strings.Contains(stored, e.Get("url").Str) || gjson.Get(stored, "extension.#").Int() != 4 {
			t.Errorf("stored is %s", stored)
		}
	}
	request := patchRequest(fullNumber, 4, `{"op":"add","path":"/extension/-","value":{"url":"`+uk+`NominatedPharmacy","valueReference":{"identifier":{"value":"FY123"}}}}`)
	request.Caller = registrar
	if _, err := decidePatch(s, request); err == nil {
		t.Error("a second pharmacy was added")
	}
}
