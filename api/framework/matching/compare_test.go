package matching

import (
	"strings"
	"testing"

	"vertebra/index"
)

func TestOneLetterOff(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"mia", "mya", true}, {"harold", "arold", true}, {"harold", "harolds", true}, {"harold", "garold", true},
		{"harold", "hraold", true}, {"anna", "ana", true}, {"иван", "иоан", true}, {"jo", "bo", true},
		{"amy", "may", false}, {"harold", "gerold", false}, {"harold", "haro", false}, {"harold", "ahrodl", false},
		{"a", "b", false}, {"伟明", "伟华", false}, {"민준", "민서", false},
	} {
		if isOneLetterOff(c.a, c.b) != c.want || isOneLetterOff(c.b, c.a) != c.want {
			t.Errorf("%s and %s: want %t", c.a, c.b, c.want)
		}
	}
}

func TestGivenNamesAreCompared(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		given, further, recorded string
		first, any, rest         agreement
	}{
		{"JOHN", "", "john paul", equal, equal, notSent},
		{"John", "Paul", "john", equal, equal, notRecorded},
		{"John", "Paul", "john peter", equal, equal, conflict},
		{"John Paul", "", "john peter", equal, equal, conflict},
		{"John", "P.", "john peter", equal, equal, soundsAlike},
		{"John", "Paul", "john p", equal, equal, soundsAlike},
		{"John", "A.P.", "john peter", equal, equal, soundsAlike},
		{"John", "A", "john peter", equal, equal, conflict},
		{"John", "Alan Peter", "john peter james", equal, equal, conflict},
		{"John", "James Peter", "john peter james", equal, equal, equal},
		{"John", "Peter Paul", "john p james", equal, equal, conflict},
		{"John", "Stephen", "john steven", equal, equal, soundsAlike},
		{"John", "Mark", "john mack", equal, equal, conflict},
		{"John", "Wilkiam", "john william", equal, equal, oneLetterOff},
		{"John", "-", "john peter", equal, equal, notSent},
		{"John", "Unknown", "john peter", equal, equal, notSent},
		{"Stephen", "", "steven", soundsAlike, soundsAlike, notSent},
		{"Paul", "", "john paul", conflict, equal, notSent},
		{"Paul", "John", "john paul", conflict, equal, equal},
		{"Paul", "Mark", "john paul", conflict, equal, conflict},
		{"Pauk", "", "john paul", conflict, oneLetterOff, notSent},
		{"J", "", "john", conflict, conflict, notSent},
		{"Zoe", "", "zoë", equal, equal, notSent},
		{"Anne", "Marie", "anne-marie jane", equal, equal, equal},
		{"Anne–Marie", "Jane", "anne marie jane", equal, equal, equal},
		{"Annemarie", "Jane", "anne marie rose", equal, equal, conflict},
		{"Anne", "", "anne-marie", conflict, equal, notSent},
		{"Anne-Louise", "", "anne-marie", conflict, conflict, conflict},
		{"John", "", "", notRecorded, notRecorded, notSent},
		{"Isla", "Rose", "baby girl", notRecorded, notRecorded, notSent},
		{"Baby", "Girl", "baby girl", notSent, notSent, notSent},
		{"Baby", "Isla", "isla", equal, equal, notSent},
	} {
		got := Compare(Details{Names: []Name{{Given: c.given, Further: c.further}}}, Identity{Givens: []string{c.recorded}})
		if got.firstGiven != c.first || got.anyGiven != c.any || got.further != c.rest {
			t.Errorf("%q %q against %q: %+v", c.given, c.further, c.recorded, got.givenComparison)
		}
	}
}

func TestPlaceholderNames(t *testing.T) {
	t.Parallel()
	for want, names := range map[bool][]string{
		true:  {"BABY", "Baby Girl", "baby-boy", "Male Infant", "Twin 1", "Twin2", "Twin B", "Baby of Jane", "Not  Known", "Anonymous"},
		false: {"", "X", "O", "Male", "Boy", "No", "Twine", "Testa", "Infante", "Baby Isla", "王"},
	} {
		for _, name := range names {
			if IsPlaceholderName(name) != want {
				t.Errorf("%q: want %t", name, want)
			}
		}
	}
}

// sample returns the details in "given names/family name/postcode/birth date", where the date is optional.
func sample(text string) (Details, Identity) {
	f := strings.Split(text+"/1962-01-02", "/")
	return Details{Names: []Name{NewName(f[1], strings.Fields(f[0]))}, Postcode: f[2], Birth: f[3]},
		Identity{Givens: f[:1], Families: f[1:2], Postcodes: f[2:3], Birth: f[3]}
}

func TestThresholds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sent, recorded string
		// number is the result of the cross-check. link and death are the results for a search hit without a number.
		number, link, death bool
	}{
		{"Jane/Jones/LS7 2AA", "Jane/Jones/ls72aa", true, true, true},
		{"Jane/Jones/", "Jane/Jones/LS7 2AA", true, true, false},
		{"Jane/Jones/ZZ99 3VZ", "Jane/Jones/ZZ99 3VZ", true, true, false},
		{"Jane/James/zz993vz", "Jane/Jones/ZZ99 3VZ", true, false, false},
		{"Jane/James/LS7 2AA", "Jane/Jones/LS7 2AA", true, true, true},
		{"Jane/Arkright/ZZ99 3WZ", "Jane/Arkwright/LS7 2AA", true, true, false},
		{"Jane/Arkright/N1 1AA", "Jane/Arkwright/LS7 2AA", true, false, false},
		{"Winnifred/Arkright/", "Winifred/Arkwright/LS7 2AA", true, false, false},
		{"Jane/Smiht/", "Jane/Smith/LS7 2AA", true, true, false},
		{"Jaylen/Holt/", "Jayden/Holt/LS7 2AA", true, false, false},
		{"/Begum/", "Fatima/Begum/LS7 2AA", true, false, false},
		{"/Suparman/LS7 2AA", "/Suparman/LS7 2AA", true, true, false},
		{"F/Begum/", "Fatima/Begum/LS7 2AA", false, false, false},
		{"Y/O/", "Y/O/LS7 2AA", true, true, false},
		{"Thi Thu Hoa/Tran/LS7 2AA", "Thi Thu Lan/Tran/LS7 2AA", true, false, false},
		{"Thi Hanh/Tran/", "Thi Han/Tran/LS7 2AA", true, false, false},
		{"Thi L/Tran/", "Thi Lan/Tran/LS7 2AA", true, true, false},
		{"Lan Thi/Tran/", "Thi Lan/Tran/LS7 2AA", true, true, false},
		{"Lan Thi/Tran/N1 1AA", "Thi Lan/Tran/LS7 2AA", true, false, false},
		{"Unknown/Unknown/", "Unknown/Unknown/", true, false, false},
		{"Gaby/Crowther/LS7 2AA", "Baby/Crowther/LS7 2AA", true, false, false},
		{"Isla/Akhtar/N1 1AA", "Baby/Crowther/LS7 2AA", false, false, false},
		{"Baby/Crowther/", "Isla/Crowther/LS7 2AA", true, false, false},
		{"Abdi/Warsame/", "Abdi/Warsame//1962", true, true, false},
		{"Abdi/Warsame//1962", "Abdi/Warsame/", true, true, false},
		{"Abdi/Warsame/", "Abdi/Warsame//1963", false, true, false},
		{"Abdi/Warsame/", "Abdi/Warsame//1962-03", false, true, false},
	} {
		sent, _ := sample(c.sent)
		_, recorded := sample(c.recorded)
		got := Compare(sent, recorded)
		number, link, death := got.confirmsNumber(), !got.isExcluded() && got.linkDoubt() == "", got.deathDoubts(false) == nil
		if number != c.number || link != c.link || death != c.death {
			t.Errorf("%s against %s: number %t, link %t, death %t", c.sent, c.recorded, number, link, death)
		}
	}
}

func FuzzCompare(f *testing.F) {
	f.Add("Anne-Marie J", "annemarie")
	f.Add(" Ann  Marie ", "")
	f.Add("Baby of", "a-b-c ab")
	f.Fuzz(func(t *testing.T, sent, recorded string) {
		if fold(sent) != index.Fold(sent) {
			t.Errorf("folded as %q", fold(sent))
		}
		a, b := parseGivenNames(sent), parseGivenNames(recorded)
		if c := compareGivenNames(a, b); c.sameGivens && c.further == conflict {
			t.Errorf("the same names conflict: %+v", c)
		}
		if len(a.words) > 0 && !compareGivenNames(a, a).sameGivens {
			t.Error("a name differs from itself")
		}
	})
}

// BenchmarkCompare measures what a batch trace adds to the read of a patient who is sent as recorded.
func BenchmarkCompare(b *testing.B) {
	sent, person := sample("Winifred May/Arkwright/HX1 5ER")
	for b.Loop() {
		Compare(sent, person)
	}
}
