package people_test

import (
	"bytes"
	"regexp"
	"testing"

	"github.com/tidwall/gjson"
	"pgregory.net/rapid"

	"vertebra/bench/people"
	"vertebra/lab/property"
)

func TestNationalDensityAndNames(t *testing.T) {
	const n = 20_000
	g := people.New(1).WithNationalDensity(true)
	births, families := map[string]int{}, map[string]int{}
	for i := range n {
		p := g.Person(i)
		births[p.BirthDate]++
		families[p.Family]++
	}
	for day, count := range births {
		if count < 2450 || count > 2550 {
			t.Errorf("%d people were born on %s, want about %d", count, day, people.PerBirthDate)
		}
	}
	if smiths := families["Smith"]; smiths < n*7/1000 || smiths > n*15/1000 || len(families) < n/4 {
		t.Errorf("%d Smiths and %d family names among %d people", smiths, len(families), n)
	}
}

// The density stays the same up to the largest population, because no birth date is used by two cohorts.
func TestNationalCohortsShareNoBirthDate(t *testing.T) {
	g, cohortOf := people.New(1).WithNationalDensity(true), map[string]int{}
	for first := 0; first < people.MaxPeople; first += 4 * people.PerBirthDate {
		for i := range 4 {
			day := g.Person(first + i).BirthDate
			if other, used := cohortOf[day]; used && other != first {
				t.Fatalf("the cohorts at %d and %d share %s", other, first, day)
			}
			cohortOf[day] = first
		}
	}
}

func TestNationalRecordsAreCoherent(t *testing.T) {
	dates := regexp.MustCompile(`\d{4}-\d\d-\d\d`)
	property.Check(t, func(t *rapid.T) {
		g := people.New(rapid.Uint64().Draw(t, "seed")).WithNationalDensity(true)
		first, residents := rapid.IntRange(0, people.MaxPeople-20).Draw(t, "first"), map[string]bool{}
		for i := range 20 {
			p := g.Person(first + i)
			check(t, p)
			for _, day := range dates.FindAll(p.AppendLine(nil), -1) {
				if string(day) < p.BirthDate {
					t.Fatalf("%s precedes the birth: %s", day, p.AppendLine(nil))
				}
			}
			key := p.Postcode + gjson.GetBytes(p.Resource, "address.0.line").Raw + p.BirthDate
			if residents[key] && !bytes.Contains(p.Resource, []byte(`"multipleBirthInteger":2`)) {
				t.Fatalf("patient %d shares a home and a birth date, but is not a twin", first+i)
			}
			residents[key] = true
		}
	})
}
