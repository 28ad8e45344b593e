package demographics_test

import (
	"strings"
	"testing"

	"github.com/tidwall/sjson"

	"vertebra/api/services/demographics"
)

// TestSamePerson checks which variants of a name count as duplicates.
func TestSamePerson(t *testing.T) {
	for _, c := range []struct {
		family, given, newFamily, newGiven string
		same                               bool
	}{
		{"Hart-Lowe", "Ella", "Hart-Lowe", "Ella", true},
		{"Hart-Lowe", "Ella", "Hart-Lowe", "Rose", false},
		{"Hart-Lowe", "Ella", "Hart Lowe", "Ella", true},
		{"Hartlowe", "Ella", "Hart-Lowe", "Ella", true},
		{"O'Leary", "Niamh", "OLeary", "Niamh", true},
		{"O\u2019Leary", "Niamh", "O'Leary", "Niamh", true},
		{"Muller", "Kathryn", "Mu\u0308ller", "Catherine", true},
		{"Müller", "Joseph", "Muller", "Joe", true},
		{"Müller", "Joseph", "Muller", "J", true},
		{"Miller", "Joseph", "Müller", "Joseph", false},
		{"Lowe", "Lily Grace", "Lowe", "Ruby Grace", false},
		{"Lowe", "", "Lowe", "Ruby", true},
		{"Lowe", "Ruby", "Lowes", "Ruby", false},
	} {
		s := newShelf()
		given := []string{c.given}
		if c.given == "" {
			given = nil
		}
		s.load(t, resident{number: jane, names: named("usual", c.family, given...), birth: "1984-03-02", gender: "male", postcode: "LS1 6AE"}.seed())
		body, err := sjson.Set(newcomer, "name.0.family", c.newFamily)
		if err == nil {
			body, err = sjson.Set(body, "name.0.given", strings.Fields(c.newGiven))
		}
		if err != nil {
			t.Fatal(err)
		}
		n, err := demographics.ParseCreate([]byte(body), noon())
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		if same := demographics.Duplicates(s.find(n.DuplicateQuery()), demographics.Claim{}) != nil; same != c.same {
			t.Errorf("%s, %s is there; %s, %s is taken for the same: %v", c.family, c.given, c.newFamily, c.newGiven, same)
		}
	}
}
