package demographics_test

import (
	"testing"

	"github.com/tidwall/sjson"

	"vertebra/api/services/demographics"
)

// TestRestrictedNamesake checks that the duplicate search uses only a restricted patient's visible details. A namesake
// with other given names can be created, and a very restricted patient's name cannot be guessed in parts.
func TestRestrictedNamesake(t *testing.T) {
	for security, people := range map[string]map[string]map[string]bool{
		"R": {
			"Rita":     {"Rita": true, "Rita Jane": true, "Ríta": true, "R": true, "Jane": false, "Zebedee": false, "": true},
			"William":  {"Bill": true, "Walter": false},
			"":         {"Jane": true, "": true},
			"Mia Rita": {"Rita": true, "Mia": true, "Jane": false},
		},
		"V": {
			"Rita":    {"Rita": true, "RITA": true, "R": false, "Ri": false, "Reta": false, "Jane": false, "": true},
			"William": {"William": true, "Bill": false},
			"":        {"Jane": true, "": true},
		},
	} {
		for recorded, same := range people {
			s := newShelf()
			s.load(t, resident{number: jane, names: named("usual", "O'Neill-Šmith", recorded), birth: "1984-03-02", gender: "male", postcode: "ZE1 0AA", security: security}.seed())
			for given, want := range same {
				for _, postcode := range []string{"ZE1 0AA", "LS1 6AE"} {
					body, _ := sjson.Set(newcomer, "name.0.given", []string{given})
					body, _ = sjson.Set(body, "address.0.postalCode", postcode)
					n, err := demographics.ParseCreate([]byte(body), noon())
					if err != nil {
						t.Fatal(diagnostics(err))
					}
					if got := demographics.Duplicates(s.find(n.DuplicateQuery()), demographics.Claim{}); (got != nil) != want {
						t.Errorf("%s: %q at %s, and there is %q: %s", security, given, postcode, recorded, diagnostics(got))
					}
				}
			}
		}
	}
}
