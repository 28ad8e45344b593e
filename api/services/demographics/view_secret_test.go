package demographics_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

const consentURL = "https://hl7.org/fhir/R4/consent.html"

// asked returns an edit that sets a consent as the first extension, and a reason for removal from registration as the
// last.
func asked(consent, removal string) func(*fhir.Value) {
	coding := func(code string) fhir.Property {
		return fhir.Property{Name: "valueCodeableConcept", Value: fhir.NewObject(fhir.Property{Name: "coding",
			Value: fhir.NewArray(fhir.NewObject(fhir.Property{Name: "code", Value: fhir.NewString(code)}))})}
	}
	return func(tree *fhir.Value) {
		list := tree.Get("extension")
		if len(list.List()) != 5 {
			return
		}
		list.Items[4].Get("extension").At(0).Get("valueCodeableConcept").Get("coding").At(0).Set("code", fhir.NewString(removal))
		list.Items = slices.Insert(list.Items, 0, fhir.NewObject(
			fhir.Property{Name: "url", Value: fhir.NewString(consentURL)},
			fhir.Property{Name: "extension", Value: fhir.NewArray(fhir.NewObject(
				fhir.Property{Name: "url", Value: fhir.NewString("consentValue")}, coding(consent)))}))
	}
}

// TestAttributesRevealExtensions checks that an application sees exactly what its attributes allow.
func TestAttributesRevealExtensions(t *testing.T) {
	removals, consents := access.ConfidentialRemovals, access.SharingConsent
	for _, c := range []struct {
		consent    string
		told       access.Attributes
		extensions int64
		removal    string
	}{
		{"1", nil, 5, "ORR"},
		{"1", access.Attributes{removals}, 5, "AFN"},
		{"1", access.Attributes{consents}, 6, "ORR"},
		{"2", access.Attributes{consents, removals}, 6, "AFN"},
		{"3", access.Attributes{consents, removals}, 5, "AFN"}, // neither yes nor no
		{"", access.Attributes{consents}, 5, "ORR"},
	} {
		s := shelfWith(t, asked(c.consent, "AFN"))
		caller := worker
		caller.Attributes = c.told
		resp, err := demographics.Read(s, caller, fullNumber)
		if err != nil {
			t.Fatal(err)
		}
		extensions := gjson.GetBytes(resp.Body, "extension").Array()
		removal := extensions[len(extensions)-1].Get("extension.0.valueCodeableConcept.coding.0.code").Str
		if int64(len(extensions)) != c.extensions || removal != c.removal || strings.Contains(string(resp.Body), consentURL) != (c.extensions == 6) {
			t.Errorf("consent %q, told %q: %d extensions, removed for %s", c.consent, c.told, len(extensions), removal)
		}
		if found, err := demographics.SearchView(caller, s.Records[record.Key{Subject: fullNumber, Table: record.Demographics}]); err != nil || strings.Contains(string(found), consentURL) {
			t.Errorf("a search tells %q of consents: %v", c.told, err)
		}
	}
}

// TestPatchWithAttributes checks that indexes include the extensions that attributes reveal, and that those cannot
// be removed.
func TestPatchWithAttributes(t *testing.T) {
	s := shelfWith(t, asked("1", "AFN"))
	patch := func(operations string) (result, error) {
		request := patchRequest(fullNumber, 4, operations)
		request.Caller.Attributes = access.Attributes{access.SharingConsent, access.ConfidentialRemovals}
		return decidePatch(s, request)
	}
	d, err := patch(`{"op":"test","path":"/extension/1/url","value":"` + uk + `NominatedPharmacy"},{"op":"remove","path":"/extension/1"}`)
	if err != nil {
		t.Fatal(issueOf(err))
	}
	for _, body := range [][]byte{d.Answer.Body, d.Mutation.Writes[0].Body} {
		if !strings.Contains(string(body), consentURL) || !strings.Contains(string(body), "AFN") || strings.Contains(string(body), "NominatedPharmacy") {
			t.Errorf("after a patch: %s", body)
		}
	}
	if _, err := patch(`{"op":"test","path":"/extension/0/url","value":"` + consentURL + `"},{"op":"remove","path":"/extension/0"}`); err == nil {
		t.Error("a consent was removed")
	}
}
