package matching

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"vertebra/api/framework/people"
)

// modelName is a name with what the model knows of it. Names of one class are equal, and those of one group are alike.
// The class of a placeholder is 0.
type modelName struct {
	text         string
	class, group int
}

// modelPerson is a person in the terms of the table in the guide to matching. It shares no code with the product.
type modelPerson struct {
	family, given    modelName
	gender           string
	year, month, day int
	order            int
	postcode         string
	restricted       bool
}

func drawPerson(rng *rand.Rand) modelPerson {
	families := []modelName{{"Smith", 1, 1}, {"SMITH", 1, 1}, {"Smyth", 2, 1}, {"O'Neil", 3, 2}, {"Oneil", 3, 2}, {"Unknown", 0, 0}}
	givens := []modelName{{"Zoë", 1, 1}, {"Zoe", 1, 1}, {"Samira", 2, 2}, {"Samra", 3, 2}, {"Baby", 0, 0}, {"Infant", 0, 0}, {}}
	return modelPerson{
		family: families[rng.IntN(len(families))], given: givens[rng.IntN(len(givens))],
		gender: []string{"female", "female", "female", "male", "unknown"}[rng.IntN(5)],
		year:   1950 + rng.IntN(5)/4, month: 3 + rng.IntN(2), day: 3 + rng.IntN(2),
		order:    []int{0, 0, 1, 2, 9}[rng.IntN(5)],
		postcode: []string{"LS1 6AE", "ls16ae", "LS1 6AE", "M1 1AA", "ZZ99 3WZ"}[rng.IntN(5)], restricted: rng.IntN(10) == 0,
	}
}

func (p modelPerson) resident() Resident {
	birth := time.Date(p.year, time.Month(p.month), p.day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
	name := Name{Family: p.family.text, Given: p.given.text}
	r := Details{Names: []Name{name}, Gender: p.gender, Birth: birth, BirthOrder: p.order, Postcode: p.postcode}.Resident()
	r.Restricted = p.restricted
	return r
}

// modelRow returns the row of the table that holds, or "".
func modelRow(a, b modelPerson) string {
	together := a.postcode[0]|0x20 == b.postcode[0]|0x20 && a.postcode[0] != 'Z'
	if a.restricted || b.restricted || !together || a.order+b.order == 3 {
		return ""
	}
	same := func(x, y modelName) bool { return x.class == y.class && x.class != 0 }
	alike := func(x, y modelName) bool { return x.group == y.group && x.group != 0 }
	differing := 0
	for _, differs := range []bool{a.year != b.year, a.month != b.month, a.day != b.day} {
		if differs {
			differing++
		}
	}
	swapped := differing == 2 && a.year == b.year && a.month == b.day && a.day == b.month
	birth, gender := differing == 0, a.gender == b.gender && a.gender != "unknown"
	for row, holds := range map[string]bool{
		"birth date":  (differing == 1 || swapped) && gender && alike(a.family, b.family) && alike(a.given, b.given),
		"gender":      a.gender != b.gender && birth && same(a.family, b.family) && same(a.given, b.given),
		"family name": !same(a.family, b.family) && birth && gender && same(a.given, b.given),
		"given name":  (a.given.class == 0 || b.given.class == 0) && birth && gender && same(a.family, b.family),
	} {
		if holds {
			return row
		}
	}
	return ""
}

func TestNearMatchesFollowTheTable(t *testing.T) {
	rng, seen := rand.New(rand.NewPCG(1, 0)), map[string]int{}
	for range 30_000 {
		a, b := drawPerson(rng), drawPerson(rng)
		row := modelRow(a, b)
		seen[row]++
		if got := IsNearMatch(a.resident(), b.resident()); got != (row != "") {
			t.Fatalf("%+v and %+v: IsNearMatch is %t, but the model's row is %q", a, b, got, row)
		}
	}
	if len(seen) != 5 {
		t.Errorf("not every row was drawn: %v", seen)
	}
}

func TestSameBirth(t *testing.T) {
	for _, c := range []struct {
		birth          string
		order, another int
		want           bool
	}{
		{"2024-03-01", 1, 1, true}, {"2024-02-29", 7, 7, true}, {"2024-03-02", 2, 2, true}, {"2024-02-28", 1, 1, false},
		{"2024-03-01", 1, 2, false}, {"2024-03-01", 0, 0, false}, {"2024-03-01", 9, 9, false}, {"2024-03", 1, 1, false},
	} {
		a, b := Resident{Birth: "2024-03-01", BirthOrder: c.order}, Resident{Birth: c.birth, BirthOrder: c.another}
		if IsSameBirth(a, b) != c.want || IsSameBirth(b, a) != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestCurrentPostcodes(t *testing.T) {
	patient := people.FieldsOf([]byte(`{"address":[{"use":"home","postalCode":"LS1 6AE"},{"use":"old","postalCode":"M1 1AA"},
		{"use":"temp","postalCode":"M2 2BB","period":{"end":"2024-02-29"}},{"use":"billing","postalCode":"ZZ99 3WZ"},
		{"use":"temp","postalCode":"M3 3CC","period":{"end":"2024-03-01"}}]}`))
	got := CurrentPostcodes(patient, time.Date(2024, 3, 1, 12, 0, 0, 0, time.UTC))
	if !slices.Equal(got, []string{"ls16ae", "m33cc"}) {
		t.Errorf("the postcodes are %q", got)
	}
}
