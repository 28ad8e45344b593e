package message

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/fhirtest"
	"vertebra/lab/testenv"
)

// withField sets a field to a JSON value, or removes it for "". The path starts with a resource type. Of a Bundle, it
// is applied to every entry of that type.
func withField(t *testing.T, body, path, value string) string {
	t.Helper()
	resourceType, field, _ := strings.Cut(path, ".")
	paths := []string{field}
	if entries := gjson.Get(body, "entry"); entries.Exists() {
		paths = nil
		for i, entry := range entries.Array() {
			if entry.Get("resource.resourceType").Str == resourceType {
				paths = append(paths, "entry."+strconv.Itoa(i)+".resource."+field)
			}
		}
	}
	for _, p := range paths {
		var err error
		if value == "" {
			body, err = sjson.Delete(body, p)
		} else {
			body, err = sjson.SetRaw(body, p, value)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return body
}

func TestRequiredContent(t *testing.T) {
	t.Parallel()
	const missing, invalid, item, pack = "MISSING_FIELD", "INVALID_VALUE", "MedicationRequest.", "MedicationDispense."
	endorsement := func(code string) string {
		return `{"url":"` + extEndorsement + `","valueCodeableConcept":{"coding":[{"code":"` + code + `"}]}}`
	}
	// code is "" if the message is accepted. expression defaults to path.
	tests := []struct{ message, path, value, code, expression string }{
		{"order", item + "category", "", missing, ""},
		{"order", item + "category.0", `{"text":"community"}`, missing, item + "category.coding"},
		{"order", item + "substitution", "", missing, ""},
		{"order", item + "extension", "", missing, item + "extension('" + extPrescriptionType + "').valueCoding.code"},
		{"order", item + "medicationCodeableConcept", `{"text":"tablets"}`, missing, item + "medicationCodeableConcept.coding"},
		{"order", item + "dosageInstruction", "[]", missing, ""},
		{"order", item + "dosageInstruction.0.text", `" "`, missing, item + "dosageInstruction[0].text"},
		{"order", item + "dispenseRequest.extension", "", missing, item + "dispenseRequest.extension('" + extSiteType + "').valueCoding.code"},
		{"order", item + "dispenseRequest.quantity", "", missing, ""},
		{"order", item + "dispenseRequest.quantity.unit", "", missing, ""},
		{"order", item + "dispenseRequest.quantity.code", "", missing, ""},
		{"order", item + "dispenseRequest.quantity.value", "0.0", invalid, ""},
		{"order", item + "dispenseRequest.quantity.value", "-5", invalid, ""},
		{"order", item + "dispenseRequest.quantity.value", `"5"`, invalid, ""},
		{"order", item + "dispenseRequest.quantity.value", "0.5", "", ""},
		{"order", item + "dispenseRequest.numberOfRepeatsAllowed", `"0"`, "", ""},
		{"order", item + "extension.-1", endorsement("QQ7"), invalid, item + "extension('" + extEndorsement + "')"},
		{"order", item + "extension.-1", endorsement("SLS"), "", ""},
		{"order", item + "authoredOn", "", "", ""},
		{"order", item + "subject", "", missing, ""},
		{"order", "Patient.name.0.family", "", missing, "Patient.name.family"},
		{"order", "Patient.gender", "", missing, ""},
		{"order", "Patient.birthDate", "", missing, ""},
		{"order", "Patient.address", "", missing, ""},
		{"order", "PractitionerRole.practitioner", "", missing, ""},
		{"order", "PractitionerRole.practitioner", `{"display":"Dr Boin"}`, invalid, ""},
		{"order", "PractitionerRole.practitioner.reference", `"urn:uuid:0"`, invalid, ""},
		{"order", "Practitioner.identifier", "", missing, ""},
		{"order", "Practitioner.name", "", missing, ""},
		{"order", "Organization.identifier", "", missing, ""},
		{"order", "Organization.name", "", missing, ""},
		{"order", "Organization.address", "", missing, ""},
		{"order", "Organization.telecom", "", missing, ""},
		{"order", "Organization.active", `"true"`, "", ""},
		{"cancel", item + "requester", "", missing, ""},
		{"cancel", item + "dosageInstruction", "", "", ""},
		{"cancel", "Patient.birthDate", `"21/10/1987"`, invalid, ""},
		{"dispense", "MessageHeader.response", "", missing, ""},
		{"dispense", pack + "medicationCodeableConcept", `{"text":"tablets"}`, missing, pack + "medicationCodeableConcept.coding"},
		{"dispense", pack + "quantity", "", "", ""},
		{"dispense", pack + "quantity.value", "", missing, ""},
		{"dispense", pack + "quantity.value", "0", invalid, ""},
		{"dispense", pack + "contained.1.dosageInstruction", "", "", ""},
		{"claim", "Claim.payee", "", missing, ""},
	}
	for _, test := range tests {
		valid := string(fixture(t, test.message+".json"))
		body := withField(t, valid, test.path, test.value)
		err := Validate([]byte(body), noon)
		if test.expression == "" {
			test.expression = test.path
		}
		issue, _ := errors.AsType[*fhir.Issue](err)
		switch {
		case test.code == "" && err == nil:
		case issue == nil || issue.Status != 400 || issue.Coding.Code != test.code || !slices.Contains(issue.Expression, test.expression):
			t.Errorf("%s with %s = %s: got %#v, want %s at %s", test.message, test.path, test.value, err, test.code, test.expression)
		}
		if test.message == "order" {
			b, _ := ReadBundle([]byte(body))
			if _, prepared := Prepare(b, noon); (prepared == nil) != (err == nil) || err != nil && diagnostics(prepared) != diagnostics(err) {
				t.Errorf("%s = %s: $prepare returns %v, and $validate %v", test.path, test.value, prepared, err)
			}
		}
	}
}

func TestZeroQuantityOfAnItemThatWasNotDispensed(t *testing.T) {
	t.Parallel()
	body := withField(t, string(fixture(t, "dispense.json")), "MedicationDispense.quantity.value", "0")
	if err := Validate([]byte(withField(t, body, "MedicationDispense.type.coding.0.code", `"0002"`)), noon); err != nil {
		t.Error(diagnostics(err))
	}
}

// TestDamagedMessagesAreRejected damages the fields of a valid message of each kind in turn.
func TestDamagedMessagesAreRejected(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"order", "cancel", "dispense", "claim"} {
		resource, err := fhir.ParseJSON(fixture(t, name+".json"))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range fhirtest.Sample(fhirtest.Damages(resource, fhirtest.Tolerance{}), testenv.Size(400, -1), 1) {
			err := Validate(d.JSON(), noon)
			issue, _ := errors.AsType[*fhir.Issue](err)
			if err == nil && d.Invalid || err != nil && (issue == nil || issue.Status != 400) {
				t.Errorf("%s: %s: got %#v", name, d, err)
			}
		}
	}
}

// BenchmarkOrder compares the validation of an order with the parsing of its JSON.
func BenchmarkOrder(b *testing.B) {
	resource, err := fhir.ParseJSON(fixture(b, "order.json"))
	if err != nil {
		b.Fatal(err)
	}
	body := resource.JSON()
	bundle, err := ReadBundle(body)
	if err != nil {
		b.Fatal(err)
	}
	run := func(name string, f func() error) {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(body)))
			b.ReportAllocs()
			for b.Loop() {
				if err := f(); err != nil {
					b.Fatal(diagnostics(err))
				}
			}
		})
	}
	run("parse", func() error { _, err := ReadBundle(body); return err })
	run("validate", func() error { return checkContent(bundle, nil, (*contentCheck).order) })
}
