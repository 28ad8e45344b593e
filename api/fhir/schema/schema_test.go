package schema

import (
	"slices"
	"strings"
	"testing"
)

// TestTablesAreConsistent checks the properties of the generated tables that their users rely on.
func TestTablesAreConsistent(t *testing.T) {
	for _, release := range []*Release{R4, STU3} {
		for i := range release.Types {
			typ := &release.Types[i]
			if release.Type(typ.Name) != typ {
				t.Errorf("%s %s: the types are not sorted", release.Name, typ.Name)
			}
			choices := map[uint8]string{}
			for j := range typ.Elements {
				e := &typ.Elements[j]
				if typ.Find(e.Name, -1) != j || typ.Find(e.Name, len(typ.Elements)-1) != j {
					t.Errorf("%s %s.%s is not found", release.Name, typ.Name, e.Name)
				}
				if choice, shared := choices[e.Slot]; e.Slot > 63 || shared && (choice == "" || choice != e.Choice()) {
					t.Errorf("%s %s.%s has the slot %d", release.Name, typ.Name, e.Name, e.Slot)
				}
				choices[e.Slot] = e.Choice()
				if e.Kind == Complex && release.TypeOf(e).Resource {
					t.Errorf("%s %s.%s has a resource as its type", release.Name, typ.Name, e.Name)
				}
			}
		}
	}
}

// TestKnownElements compares a sample of the tables with the FHIR specification.
func TestKnownElements(t *testing.T) {
	tests := []struct {
		release       *Release
		typ, name     string
		kind          Kind
		mandatory     bool
		choice, codes string
	}{
		{R4, "Patient", "id", ID, false, "", ""},
		{R4, "Patient", "birthDate", Date, false, "", ""},
		{R4, "Bundle.Entry", "resource", Resource, false, "", ""},
		{R4, "Extension", "url", URI, true, "", ""},
		{R4, "MedicationRequest", "medicationReference", Complex, true, "medication", ""},
		{R4, "Attachment", "contentType", Code, false, "", ""},
		{R4, "Timing.Repeat", "periodUnit", Code, false, "", "s min h d wk mo a"},
		{R4, "DocumentReference", "status", Code, true, "", "current superseded entered-in-error"},
		{STU3, "Immunization", "notGiven", Boolean, true, "", ""},
		{STU3, "Quantity", "comparator", Code, false, "", "< <= >= >"},
	}
	for _, test := range tests {
		typ := test.release.Type(test.typ)
		e := &typ.Elements[typ.Find(test.name, -1)]
		mandatory, codes := typ.Mandatory&(1<<e.Slot) != 0, test.release.Codes(e)
		if e.Kind != test.kind || mandatory != test.mandatory || e.Choice() != test.choice || !slices.Equal(codes, strings.Fields(test.codes)) {
			t.Errorf("%s %s.%s: %+v, mandatory %t, codes %q", test.release.Name, test.typ, test.name, *e, mandatory, codes)
		}
	}
}
