package importer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/matching"
	"vertebra/bench/people"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// appendPatient appends the line of a Patient who has only the searchable details.
func appendPatient(text []byte, p people.Person) []byte {
	return fmt.Appendf(text, `{"resourceType":"Patient","id":%q,"gender":%q,"birthDate":%q,`+
		`"name":[{"use":"usual","family":%q,"given":["%s"]}],"address":[{"use":"home","postalCode":%q}]}`+"\n",
		string(p.Number), p.Gender, p.BirthDate, p.Family, strings.Join(p.Given, `","`), p.Postcode)
}

// importDuplicates imports lines, and returns the possible duplicates of each patient on the back office's list.
func importDuplicates(t *testing.T, text []byte) map[string][]string {
	o := testOptions(t, nil, text)
	o.Memory = 1 << 30
	summary, err := Run(t.Context(), o)
	check(t, err)
	if summary.Bad != 0 || summary.Postponed != 0 {
		t.Fatalf("the import has left work undone: %+v", summary.Counts)
	}
	const listPostings = 11002
	listed := map[string][]string{}
	readBackup(t, o, func(v *storage.View) {
		for posting, err := range v.Postings(listPostings, nil, nil) {
			check(t, err)
			state, _, err := v.Get(record.Key{Subject: posting.Key.Subject, Table: record.Quality})
			check(t, err)
			n := strings.Clone(string(posting.Key.Subject))
			for _, other := range gjson.GetBytes(state.Body, "d").Array() {
				listed[n] = append(listed[n], other.Str)
			}
		}
	})
	return listed
}

// withMistake returns a patient's details with the ith of the differences that make a near match.
func withMistake(p people.Person, i int) people.Person {
	born, _ := time.Parse(time.DateOnly, p.BirthDate)
	year, month, day := born.Date()
	switch i % 8 {
	case 0:
		if day <= 12 && day != int(month) {
			month, day = time.Month(day), int(month)
			break
		}
		fallthrough
	case 1:
		day = day%27 + 1
	case 2:
		month = map[bool]time.Month{true: time.March, false: time.January}[month == time.January]
	case 3:
		year -= 4
	case 4:
		day, p.Family = day%27+1, p.Family+"e"
	case 5:
		p.Gender = map[string]string{"male": "female", "female": "male"}[p.Gender]
	case 6:
		p.Family = "Wedlock"
	case 7:
		p.Given = []string{"Baby"}
	}
	p.BirthDate = fmt.Sprintf("%d-%02d-%02d", year, month, day)
	return p
}

// TestNearMatchAccuracy registers one in a hundred people again with a mistake, and counts who reaches the back office's
// list. People of national density have few neighbours, so it also packs households of all ages into postcodes of 40.
func TestNearMatchAccuracy(t *testing.T) {
	size := testenv.Size(1600, 100_000)
	for _, packed := range []bool{false, true} {
		g, rng := people.New(1).WithNationalDensity(!packed), rand.New(rand.NewPCG(1, 0))
		var text []byte
		var live []people.Person
		residents, postcodes := map[string]matching.Resident{}, map[string]string{}
		for i := 0; len(live) < size; i++ {
			p := g.Person(i)
			if !p.Live {
				continue
			}
			if postcodes[p.Postcode] == "" {
				postcodes[p.Postcode] = fmt.Sprintf("LS%d %dAA", len(live)/40/10, len(live)/40%10)
			}
			if packed {
				p.Postcode = postcodes[p.Postcode]
			}
			text, live = appendPatient(text, p), append(live, p)
			residents[string(p.Number)] = matching.Details{
				Names:  []matching.Name{matching.NewName(p.Family, p.Given)},
				Gender: p.Gender, Birth: p.BirthDate, Postcode: p.Postcode,
			}.Resident()
		}
		again := map[string]string{} // the second number of each person who has one
		for i, at := range rng.Perm(size)[:size/100] {
			p := withMistake(live[at], i)
			p.Number = g.Number(2*size + i)
			text, again[string(live[at].Number)] = appendPatient(text, p), string(p.Number)
		}

		listed := importDuplicates(t, text)
		var found, others, near int
		for n, person := range residents {
			isNear := func(other string) bool { return matching.IsNearMatch(person, residents[other]) }
			switch second := again[n]; {
			case slices.Contains(listed[n], second) && slices.Contains(listed[second], n):
				found++
			case second == "" && slices.ContainsFunc(listed[n], isNear):
				near++
			case second == "" && listed[n] != nil:
				others++
			}
		}
		t.Logf("packed postcodes %t: %d of %d pairs are listed; of the other people, %d as near matches and %d as similar",
			packed, found, len(again), near, others)
		if 100*found < 99*len(again) || 1000*near > size {
			t.Error("too few pairs, or too many other people, are listed")
		}
	}
}

func TestACrowdedPostcodeHasNoNearMatches(t *testing.T) {
	g := people.New(1)
	for residents, want := range map[int]bool{matching.MaxResidents: true, matching.MaxResidents + 1: false} {
		first := g.Person(0)
		second := withMistake(first, 1)
		second.Number = g.Number(1)
		text := appendPatient(appendPatient(nil, first), second)
		for i := 2; i < residents; i++ {
			text = fmt.Appendf(text, `{"resourceType":"Patient","id":%q,"address":[{"use":"home","postalCode":%q}]}`+"\n",
				string(g.Number(i)), first.Postcode)
		}
		if listed := importDuplicates(t, text); (len(listed) == 2) != want {
			t.Errorf("among %d residents, %d are listed", residents, len(listed))
		}
	}
}
