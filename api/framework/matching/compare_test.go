package matching

import "testing"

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
	alike := comparer(func(a, b string) bool { return compact(a) == "stephen" && compact(b) == "steven" })
	for _, c := range []struct {
		given, further, recorded string
		first, any               likeness
		conflict                 bool
	}{
		{"JOHN", "", "john paul", equal, equal, false},
		{"John", "Paul", "john", equal, equal, false},
		{"John", "Paul", "john peter", equal, equal, true},
		{"John Paul", "", "john peter", equal, equal, true},
		{"John", "P.", "john peter", equal, equal, false},
		{"John", "Paul", "john p", equal, equal, false},
		{"John", "A.P.", "john peter", equal, equal, false},
		{"John", "A", "john peter", equal, equal, true},
		{"John", "Alan Peter", "john peter james", equal, equal, false},
		{"John", "Stephen", "john steven", equal, equal, false},
		{"John", "Mark", "john mack", equal, equal, true},
		{"John", "-", "john peter", equal, equal, false},
		{"Stephen", "", "steven", soundsAlike, soundsAlike, false},
		{"Paul", "", "john paul", different, equal, false},
		{"Pauk", "", "john paul", different, oneLetterOff, false},
		{"J", "", "john", different, different, false},
		{"Zoe", "", "zoë", equal, equal, false},
		{"Anne", "Marie", "anne-marie jane", equal, equal, false},
		{"Anne–Marie", "Jane", "anne marie jane", equal, equal, false},
		{"Anne", "", "anne-marie", different, equal, false},
		{"Anne-Louise", "", "anne-marie", different, different, false},
		{"Paul", "A", "paula", oneLetterOff, oneLetterOff, false},
		{"John", "", "", different, different, false},
	} {
		got := alike.compare(Details{Names: []Name{{Given: c.given, Further: c.further}}}, Identity{Givens: []string{c.recorded}})
		if got.firstGiven != c.first || got.anyGiven != c.any || got.furtherConflict != c.conflict {
			t.Errorf("%q %q against %q: %+v", c.given, c.further, c.recorded, got)
		}
	}
}
