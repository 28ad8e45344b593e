package message

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// changed returns an order after applying change to each item.
func changed(t *testing.T, change func(request *fhir.Value)) *fhir.Value {
	t.Helper()
	root := tree(t, fixture(t, "order.json"))
	for _, r := range (&Bundle{root: root}).resources("MedicationRequest") {
		change(r)
	}
	return root
}

// Each error names the invalid field.
func TestWhatIsWrongWithAnOrderIsNamed(t *testing.T) {
	twice := tree(t, fixture(t, "order.json"))
	twice.Get("entry").Items = append(twice.Get("entry").Items, twice.Get("entry").At(1))
	long := fhir.NewString(strings.Repeat("x", prescriptions.MaxText+1))
	practice := strings.ReplaceAll(string(fixture(t, "order.json")), "HALLGARTH SURGERY", long.Str())
	for names, order := range map[string]*fhir.Value{
		"fullUrl": twice,
		"expectedSupplyDuration": changed(t, func(r *fhir.Value) {
			r.Get("dispenseRequest").Get("expectedSupplyDuration").Set("code", fhir.NewString("wk"))
		}),
		"performer":         changed(t, func(r *fhir.Value) { r.Get("dispenseRequest").Delete("performer") }),
		"medication":        changed(t, func(r *fhir.Value) { r.Get("medicationCodeableConcept").Get("coding").At(0).Set("display", long) }),
		"Type":              changed(t, func(r *fhir.Value) { r.Get("extension").At(0).Get("valueCoding").Set("code", long) }),
		"Organization.name": tree(t, []byte(practice)),
		"medicationReference": changed(t, func(r *fhir.Value) {
			r.Delete("medicationCodeableConcept")
			r.Set("medicationReference", reference("33333333-3333-4333-8333-000000000001"))
		}),
	} {
		if err := Validate(order.JSON(), noon); err == nil || !strings.Contains(diagnostics(err), names) {
			t.Errorf("%s: %v", names, err)
		}
	}
}

func TestANominationMayBeAReference(t *testing.T) {
	if o := orderOf(t, referringOrder(t).JSON(), Signatures{}); o.Nominated != "VNFKT" || o.Items[0].Medication != "Amoxicillin 250mg capsules" {
		t.Errorf("nominated %q, %s", o.Nominated, o.Items[0].Medication)
	}
}

// In a mix of acute and continuous items, only the acute ones must have no repeats.
func TestOnlyAcuteItemsHaveNoRepeats(t *testing.T) {
	for continuous := range 2 {
		for repeated := range 2 {
			root := tree(t, fixture(t, "order.json"))
			r := (&Bundle{root: root}).resources("MedicationRequest")
			r[continuous].Get("courseOfTherapyType").Get("coding").At(0).Set("code", fhir.NewString("continuous"))
			r[repeated].Get("dispenseRequest").Set("numberOfRepeatsAllowed", &fhir.Value{Kind: fhir.KindNumber, Text: "5"})
			if err := Validate(root.JSON(), noon); (err == nil) != (repeated == continuous) {
				t.Errorf("item %d is continuous and item %d has repeats: %v", continuous, repeated, err)
			}
		}
	}
}

// Every kind of message rejects a sender whose details cannot be stored.
func TestInvalidSenderIsRejected(t *testing.T) {
	for _, name := range fixtureNames {
		sender := "VNE51"
		if strings.Contains(name, "order") || strings.Contains(name, "cancel") {
			sender = "A83008"
		}
		for _, code := range []string{"A|B", sender + " ", sender + "\n", strings.Repeat("A", 17)} {
			body := strings.ReplaceAll(string(fixture(t, name)), `"`+sender+`"`, string(fhir.NewString(code).AppendJSON(nil)))
			err := Validate([]byte(body), noon)
			if updates, _ := ParseUpdates([]byte(body)); len(updates) > 0 {
				err = updates[0].Err
			}
			if err == nil || !strings.Contains(diagnostics(err), "Organization.identifier") {
				t.Errorf("%s of %q: %v", name, code, err)
			}
		}
	}
}

// An order with regenerated IDs and reordered items is a retry. One with another dose is not.
func TestRegeneratedOrderIsARetry(t *testing.T) {
	body := fixture(t, "order.json")
	first := orderOf(t, body, Signatures{})
	renamed := bytes.ReplaceAll(body, []byte("urn:uuid:"), []byte("urn:uuid:again-"))
	turned := tree(t, body)
	slices.Reverse(turned.Get("entry").Items[1:]) // the header comes first
	dose := changed(t, func(r *fhir.Value) { r.Get("dosageInstruction").At(0).Set("text", fhir.NewString("Ten times as much")) })
	for _, c := range []struct {
		name string
		body []byte
		same bool
	}{{"as it was", body, true}, {"other names", renamed, true}, {"another order of items", turned.JSON(), true}, {"another dose", dose.JSON(), false}} {
		if got := first.Same(orderOf(t, c.body, Signatures{}).Body); got != c.same {
			t.Errorf("%s: the same: %v", c.name, got)
		}
	}
}

// Repeat dispensing requires the number of repeats, the validity period and the supply duration. The review date is
// optional, but if the first item has it, all must.
func TestWhatRepeatDispensingNeeds(t *testing.T) {
	without := func(name string) func(int, *fhir.Value) {
		return func(_ int, r *fhir.Value) { r.Get("dispenseRequest").Delete(name) }
	}
	reviews := func(values ...string) func(int, *fhir.Value) {
		return func(i int, r *fhir.Value) {
			r.Set("extension", fhir.NewArray(extension(r, extPrescriptionType)))
			switch values[i] {
			case "":
			case "nothing":
				addExtension(r, fhir.Object("url", extRepeatInformation))
			default:
				addExtension(r, extend(extRepeatInformation, "extension", list(extend("authorisationExpiryDate", "valueDateTime", nonEmpty(values[i])))))
			}
		}
	}
	for name, c := range map[string]struct {
		change  func(int, *fhir.Value)
		refused string
	}{
		"as it is":                {func(int, *fhir.Value) {}, ""},
		"no review":               {reviews("", ""), ""},
		"one review":              {reviews("2026-09-01", "2026-09-01"), ""},
		"another review":          {reviews("2026-09-01", "2026-10-01"), "Expected all MedicationRequests to have the same value for extension("},
		"the first has a review":  {reviews("2026-09-01", ""), "Expected all MedicationRequests to have the same value for extension("},
		"the second has a review": {reviews("", "2026-09-01"), ""},
		"an empty one, then one":  {reviews("nothing", "2026-09-01"), ""},
		"no repeats":              {without("numberOfRepeatsAllowed"), "dispenseRequest.numberOfRepeatsAllowed"},
		"no period":               {without("validityPeriod"), "dispenseRequest.validityPeriod"},
		"no duration":             {without("expectedSupplyDuration"), "dispenseRequest.expectedSupplyDuration"},
		"repeats that are a text": {func(_ int, r *fhir.Value) {
			r.Get("dispenseRequest").Set("numberOfRepeatsAllowed", fhir.NewString("5"))
		}, ""},
		"repeats that are no text": {func(_ int, r *fhir.Value) {
			r.Get("dispenseRequest").Set("numberOfRepeatsAllowed", fhir.NewString("five"))
		}, "between 1 and 99"},
	} {
		root := tree(t, fixture(t, "erd-order.json"))
		for i, r := range (&Bundle{root: root}).resources("MedicationRequest") {
			c.change(i, r)
		}
		if c.refused == "" {
			if o := orderOf(t, root.JSON(), Signatures{}); o.Issues != 6 {
				t.Errorf("%s: %d issues", name, o.Issues)
			}
			continue
		}
		if err := Validate(root.JSON(), noon); err == nil || !strings.Contains(diagnostics(err), c.refused) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
