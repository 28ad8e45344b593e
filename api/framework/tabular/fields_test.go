package tabular

import (
	"strings"
	"testing"
)

// No column name maps to two fields.
func TestNamesAreOfOneField(t *testing.T) {
	of := map[string]Field{}
	for f, list := range names {
		for _, name := range strings.Fields(list) {
			if of[name] != "" || Heading(name) != name {
				t.Errorf("%q is %q and %q", name, of[name], f)
			}
			of[name] = f
			if got := FieldOf(name); got != f {
				t.Errorf("%q is %q, want %q", name, got, f)
			}
		}
	}
}

func TestUsualColumnNames(t *testing.T) {
	for name, want := range map[string]Field{
		"Patient Sex": FieldGender, "Patient Surname": FieldFamily, "Patient's surname": FieldFamily,
		"PERSON_STREET": FieldStreet, "OTHER_GIVEN_NAME": FieldMiddle, "Telephone Number (Mobile)": FieldMobile,
		"Primary Care Provider": FieldPractice, "Patient's name": "", "Previous surname": "",
	} {
		if got := FieldOf(name); got != want {
			t.Errorf("%q is %q, want %q", name, got, want)
		}
	}
}
