package immunisations

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/schema"
	fhirvalidate "vertebra/api/fhir/validate"
	"vertebra/storage/record"
)

func TestAddressCodesInAnyCase(t *testing.T) {
	for _, c := range []struct {
		field, code string
		valid       bool
	}{
		{"use", "home", true}, {"use", "Home", true}, {"use", "WORK", true}, {"use", "tEmp", true}, {"use", "Old", true},
		{"use", "Billing", true}, {"type", "Postal", true}, {"type", "physicaL", true}, {"type", "BOTH", true},
		{"use", "Holiday", false}, {"type", "Home", false},
	} {
		path := "contained.0.address.1." + c.field
		resource, err := parse(edited(t, "immunization.json", path+`="`+c.code+`"`))
		if err != nil {
			t.Fatal(err)
		}
		d, err := validate(resource, builtInTypes, testNow)
		if (err == nil) != c.valid {
			t.Fatalf("%+v: %v", c, err)
		}
		if err != nil {
			continue
		}
		attributes := vaccination{occurrence: "2026-01-01"}.attributes()
		stored := record.Record{Attributes: attributes, Body: d.stamped("id", 1).JSON()}
		exported, err := ExportSpec().Resources(nil, stored)
		if err != nil {
			t.Fatal(err)
		}
		if got := gjson.GetBytes(stored.Body, path).Str; got != c.code {
			t.Errorf("%+v is stored as %q", c, got)
		}
		got, err := gjson.GetBytes(exported[0].Body, path).Str, fhirvalidate.JSON(schema.R4, exported[0].Body)
		if got != strings.ToLower(c.code) || err != nil {
			t.Errorf("%+v is exported as %q (%v)", c, got, err)
		}
	}
}
