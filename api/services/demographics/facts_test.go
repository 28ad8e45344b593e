package demographics_test

import (
	"strings"
	"testing"

	"vertebra/api/framework/fact"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

func kinds(t *testing.T, m record.Mutation) string {
	t.Helper()
	var all []string
	for _, e := range m.Events {
		f, err := fact.Parse(e)
		if err != nil || f.Subject != m.Subject || f.Version == 0 {
			t.Fatal(f.Version, err)
		}
		all = append(all, e.Type)
	}
	return strings.Join(all, " ")
}

// TestPatchEvents checks the events that each kind of change emits.
func TestPatchEvents(t *testing.T) {
	s := shelfWith(t)
	for _, c := range []struct{ patches, want string }{
		{`{"op":"replace","path":"/gender","value":"male"}`, "pds-record-change"},
		{`{"op":"replace","path":"/address/0/id","value":"` + get(t, s.patient(fullNumber), "address.0.id") + `"},{"op":"replace","path":"/address/0/postalCode","value":"LS9 9AA"}`,
			"pds-change-of-address pds-record-change"},
	} {
		d, err := decidePatch(s, patchRequest(fullNumber, 4, c.patches))
		if err != nil {
			t.Fatal(err)
		}
		if got := kinds(t, d.Mutation); got != c.want {
			t.Errorf("%s: %q, want %q", c.patches, got, c.want)
		}
	}
}

// TestLoadEvents checks that a load emits events only on request, and never for a new patient.
func TestLoadEvents(t *testing.T) {
	const line = `{"resource":{"resourceType":"Patient","id":"9000000009","meta":{"security":[{"code":"%S"}]},"gender":"male","generalPractitioner":[{"identifier":{"value":"%G"}}]},"pds":{"announce":%A%P}}`
	person := func(security, practice, announce, pds string) string {
		return strings.NewReplacer("%S", security, "%G", practice, "%A", announce, "%P", pds).Replace(line)
	}
	s := newShelf()
	for _, c := range []struct{ line, want string }{
		{person("U", "Y1", "true", ""), ""},
		{person("U", "Y2", "false", ""), ""},
		{person("U", "Y3", "true", ""), "pds-change-of-gp pds-record-change"},
		{person("R", "Y3", "true", ""), "patientflags-change pds-record-change"},
		{person("R", "Y3", "true", `,"supersededBy":"9000000025"`), "nhs-number-change pds-record-change"},
		{person("R", "Y3", "true", `,"supersededBy":"9000000025"`), ""},
		{person("R", "Y3", "true", `,"invalidated":true`), "nhs-number-change pds-record-change"},
	} {
		seed, err := demographics.ParseSeed([]byte(c.line))
		if err != nil {
			t.Fatal(err)
		}
		d, err := runLoad(s, seed)
		if err != nil {
			t.Fatal(err)
		}
		if got := kinds(t, d.Mutation); got != c.want {
			t.Errorf("%s: %q, want %q", c.line, got, c.want)
		}
		s.apply(d.Mutation)
	}
}
