package demographics_test

import (
	"fmt"
	"math"
	"net/url"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/access"
	"vertebra/api/services/demographics"
	"vertebra/index"
	"vertebra/lab/property"
)

// heldNarrowly checks that a matching document also satisfies the narrow conjunctions and the sieve.
func heldNarrowly(t interface{ Fatalf(string, ...any) }, asked any, q index.Query, d index.Document) (found bool) {
	_, checked := q.Check(d)
	found = checked && q.Matches(d)
	checkSieve(t, &q, d)
	narrow := index.Query{Any: q.Narrow}
	if found && len(q.Narrow) > 0 && !narrow.Matches(d) {
		t.Fatalf("%v finds %q, and narrowly it does not: %+v", asked, d, q.Narrow)
	}
	return found
}

// calledFuzzily holds names that cover every kind of fuzzy match.
var calledFuzzily = struct{ families, given []string }{
	families: []string{"Smith", "Smyth", "Schmidt", "Smiht", "O'Neill", "ONeill", "O’Neil", "O´Neill", "Hart–Lowe", "Παππάς", "ΠΑΠΠΑΣ", "Hart-Lowe", "Hart Lowe", "Hartlowe", "Hartlow", "Van Berg", "Vanbreg",
		"van der Berg", "Berg", "Lowe", "Lowe Hart", "St John", "Saint-John", "John", "Müller-Lowe", "Ó Súilleabháin", "Müller", "Mueller", "Muller", "Richardson", "Ricahrdsno", "Li", "Ли", "Anne", "Marie", "Jones-Hill", "Joseph", "-", "!", "'"},
	given: []string{"Anne", "Ann", "Annemarie", "Anne Marie", "Anne-Marie", "Marie", "Maire", "A", "J", "Joe", "Joseph", "Jospeh", "José", "Catherine", "Kathryn",
		"Christopher", "Chrsitophre", "Smith", "Smyth", "Li", "Ли", "Л", "Jones Hill", "-", "!", "O.", "D'Arcy", "D’Arcy", "Darcy", "Γιώργος", "Anne\u00a0Marie"},
}

// TestNarrowingLosesNoResult checks that narrowing loses no result of an exact or fuzzy search.
func TestNarrowingLosesNoResult(t *testing.T) {
	found := 0
	property.Check(t, func(t *rapid.T) {
		family, given := rapid.SampledFrom(calledFuzzily.families), rapid.SampledFrom(calledFuzzily.given)
		p := resident{number: jane, birth: "1980-01-01", gender: rapid.SampledFrom([]string{"male", "female"}).Draw(t, "gender"), postcode: "ZZ993VZ", security: "U",
			names: named("usual", family.Draw(t, "family"), rapid.SliceOfN(given, 0, 3).Draw(t, "given")...)}
		p.pds = fmt.Sprintf(`{"history":{"name":[%s],"address":[{"postalCode":"LS16AE"}]}}`, named("usual", family.Draw(t, "former"), given.Draw(t, "former given")))
		seed, err := demographics.ParseSeed([]byte(p.seed()))
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		s := newShelf()
		d, err := runLoad(s, seed)
		if err != nil || !s.apply(d.Mutation) {
			t.Fatal(err)
		}
		for range 20 {
			asked := url.Values{"birthdate": {"ge1940-01-01", "le1999-12-31"}}
			maybe := func(name, value string) {
				if rapid.IntRange(0, 3).Draw(t, name) > 0 {
					asked.Set(name, value)
				}
			}
			maybe("family", family.Draw(t, "asked family"))
			for range rapid.IntRange(0, 2).Draw(t, "given names") {
				asked.Add("given", given.Draw(t, "asked given"))
			}
			maybe("gender", rapid.SampledFrom([]string{"male", "female"}).Draw(t, "asked gender"))
			maybe("address-postalcode", rapid.SampledFrom([]string{"ZZ99 3VZ", "LS1 6AE"}).Draw(t, "place"))
			maybe("_fuzzy-match", "true")
			maybe("_history", "true")
			search, err := demographics.ParseSearch(asked, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				continue // too few criteria
			}
			if heldNarrowly(t, asked, search.Query(), s.Documents[patientKey(jane)]) {
				found++
			}
		}
	})
	if found == 0 {
		t.Error("nobody was found")
	}
}

// TestGivenNamesOfOddWords covers given names with unusual separators or no comparable characters.
func TestGivenNamesOfOddWords(t *testing.T) {
	for _, recorded := range []string{"Anne\u00a0Marie", "Anne/Marie", "Anne Marie"} {
		s := newShelf()
		s.load(t, resident{number: jane, names: named("usual", "Smith", recorded), birth: "1980-01-01"}.seed())
		for _, given := range [][]string{{"!", "Anne\u00a0Marie"}, {"!", "Anne/Marie"}, {"Anne\u00a0Marie"}, {"Anne", "Marie"}} {
			asked := url.Values{"family": {"Smith"}, "given": given, "birthdate": {"ge1940-01-01", "le1999-12-31"}, "_fuzzy-match": {"true"}}
			search, err := demographics.ParseSearch(asked, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				t.Fatal(diagnostics(err))
			}
			if !heldNarrowly(t, asked, search.Query(), s.Documents[patientKey(jane)]) && given[0] != "!" {
				t.Errorf("%q is not found as %q", recorded, given)
			}
		}
	}
}

// TestTransposedPlaceholder covers a patient with one name, whose family name is a placeholder without letters.
func TestTransposedPlaceholder(t *testing.T) {
	for _, placeholder := range []string{"-", "--", "- -", "!", "."} {
		s := newShelf()
		s.load(t, resident{number: jane, names: named("usual", placeholder, "Anne"), birth: "1980-01-01"}.seed())
		asked := url.Values{"family": {"Anne"}, "given": {placeholder, "Anne"}, "birthdate": {"ge1940-01-01", "le1999-12-31"}, "_fuzzy-match": {"true"}}
		search, err := demographics.ParseSearch(asked, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		if !heldNarrowly(t, asked, search.Query(), s.Documents[patientKey(jane)]) && placeholder == "-" {
			t.Errorf("%v does not find the patient", asked)
		}
	}
}

// TestWhatNarrows checks which searches over a date range have narrow conjunctions.
func TestWhatNarrows(t *testing.T) {
	for asked, narrow := range map[string]bool{
		"family=Smith": false, "family=Smith&given=Xavier": true, "family=Sm*th&given=Xav*": true, "family=Smith&given=*": false,
		"family=Smith&address-postalcode=ZZ99 3VZ": true, "family=Smith&address-postalcode=ZZ99*": false, "family=Smith&gender=other": true,
		"family=Smith&general-practitioner=A83008": false, "family=Smith&death-date=2020-01-01": true,
		"family=Smith&given=Xavier&_fuzzy-match=true": true, "family=Smith&gender=male&address-postalcode=ZZ99 3VZ&_fuzzy-match=true": true,
	} {
		values, err := url.ParseQuery(strings.ReplaceAll(asked, " ", "%20") + "&birthdate=ge1940-01-01&birthdate=le1999-12-31")
		if err != nil {
			t.Fatal(err)
		}
		search, err := demographics.ParseSearch(values, access.Caller{Mode: access.HealthcareWorker})
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		if is := len(search.Query().Narrow) > 0; is != narrow {
			t.Errorf("%s is narrowed: %v, want %v", asked, is, narrow)
		}
	}
}

// TestPartsOfFamilyNames checks that part of a family name matches only in a fuzzy search, and with a lower score.
func TestPartsOfFamilyNames(t *testing.T) {
	for _, c := range []struct {
		recorded, asked string
		score           float64 // of the family name; 0 means no match
	}{
		{"Hart-Lowe", "Hart", 0.74}, {"Hart-Lowe", "Lowe", 0.74}, {"Hart-Lowe", "Lowe-Hart", 0.86}, {"Hart Lowe", "Löwe", 0.74}, {"Lowe", "Hart-Lowe", 0.74},
		{"van der Berg", "Berg", 0.86}, {"García Márquez", "Marquez", 0.74}, {"de la Cruz", "Cruz", 0.86}, {"Abu Bakr", "Bakr", 0.74},
		{"St John", "Saint John", 0.86}, {"Saint-Clair", "St Clair", 0.86}, {"St John", "Saint", 0}, {"van der Berg", "van", 0}, {"Hart-Lowe", "Smith", 0}, {"Hart-Lowe", "Hart-Smith", 0},
	} {
		s := newShelf()
		s.load(t, resident{number: jane, names: named("usual", c.recorded, "Anne-Marie"), birth: "1980-01-01"}.seed())
		for _, years := range []bool{false, true} {
			asked := url.Values{"family": {c.asked}, "given": {"Anne-Marie"}, "birthdate": {"1980-01-01"}}
			if years {
				asked["birthdate"] = []string{"ge1940-01-01", "le1999-12-31"}
			}
			foundAs(t, s, asked, c.recorded, 0)
			asked.Set("_fuzzy-match", "true")
			search, err := demographics.ParseSearch(asked, access.Caller{Mode: access.HealthcareWorker})
			if err != nil {
				t.Fatal(diagnostics(err))
			}
			q := search.Query()
			heldNarrowly(t, asked, q, s.Documents[patientKey(jane)])
			score := 0.0
			for _, m := range s.find(q) {
				score = m.Score
			}
			want := 0.0
			if c.score > 0 {
				want = math.Round((8+4*c.score+3.5)/15.5*10000) / 10000
			}
			if math.Abs(score-want) > 0.0001 {
				t.Errorf("%s asked for as %s: score %v, want %v", c.recorded, c.asked, score, want)
			}
		}
	}
}
