package demographics_test

import (
	"net/url"
	"testing"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
)

// TestNamesAsTheyAreTyped checks that an exact search ignores variants of apostrophes, dashes and spaces, but not of
// letters.
func TestNamesAsTheyAreTyped(t *testing.T) {
	for _, alike := range []struct{ families, given []string }{
		{families: []string{"O'Leary", "O’Leary", "O‘Leary", "OʼLeary", "O`LEARY", "O´Leary", "O′Leary"}, given: []string{"Anne-Marie", "Anne‐Marie", "Anne‑Marie"}},
		{families: []string{"Hart-Lowe", "Hart–Lowe", "HART\u2212LOWE", "Hart\u00ad-Lowe"}, given: []string{"D'Arcy", "D’Arcy"}},
		{families: []string{"van der Berg", "van\u00a0der Berg", "Van  der\u2009Berg"}, given: []string{"Mary Ann", "Mary  Ann"}},
		{families: []string{"Παππάς", "ΠΑΠΠΆΣ"}, given: []string{"Γιώργος", "ΓΙΏΡΓΟΣ"}},
	} {
		for _, recorded := range alike.families {
			for _, called := range alike.given {
				s := newShelf()
				s.load(t, resident{number: jane, names: named("usual", recorded, called), birth: "1980-01-01"}.seed())
				for i, family := range alike.families {
					asked := url.Values{"family": {family}, "given": {alike.given[i%len(alike.given)]}, "birthdate": {"1980-01-01"}}
					foundAs(t, s, asked, recorded+", "+called, 1)
					asked.Set("family", string([]rune(family)[:len([]rune(family))-2])+"*")
					foundAs(t, s, asked, recorded+", "+called, 1)
					asked.Set("given", "X"+asked.Get("given"))
					foundAs(t, s, asked, recorded+", "+called, 0)
				}
			}
		}
	}
}

func foundAs(t *testing.T, s *shelf, asked url.Values, recorded string, want int) {
	t.Helper()
	resp, err := s.trace(t, asked.Encode(), access.HealthcareWorker)
	if err != nil {
		t.Fatal(diagnostics(err))
	}
	if found := int(gjson.GetBytes(resp.Body, "total").Int()); found != want {
		t.Errorf("%q asked for as %v: %d found, want %d", recorded, asked, found, want)
	}
}
