package demographics

import (
	"unicode/utf8"

	"vertebra/index"
)

// nameTest tests the family names or the given names of a sketch. It passes if any of its alternatives does.
type nameTest struct {
	sounds    []uint64 // results of soundBits
	spellings []spellingTest
}

// spellingTest compares a letter set with all lanes of a sketch at once.
type spellingTest struct {
	// wanted has the letters of the search's name in each lane, and unwanted the letters that count against a name.
	wanted, unwanted uint64
	// edits holds laneOnes for each edit that is allowed.
	edits [2]uint64
}

// newSpellingTest accepts names that lack at most edits letters of a folded name, and have at most edits others.
func newSpellingTest(folded string, edits int) spellingTest {
	set := uint64(lettersOf(folded))
	t := spellingTest{wanted: set * laneOnes, unwanted: (allLetters &^ set) * laneOnes}
	for i := range edits {
		t.edits[i] = laneOnes
	}
	return t
}

// forgive removes the lowest letter of each lane once for each edit.
func (t *spellingTest) forgive(letters uint64) uint64 {
	letters &= (letters | laneGuards) - t.edits[0]
	return letters & ((letters | laneGuards) - t.edits[1])
}

// certainLetters returns the letters that every spelling in each lane has.
func certainLetters(letters uint64) uint64 {
	if letters&severalSpellings != 0 {
		letters &^= lastLane
	}
	return letters
}

// emptyLanes returns the guard bits of the lanes that have no letter.
func emptyLanes(letters uint64) uint64 { return (laneGuards - letters) & laneGuards }

func (t *nameTest) passes(sounds, letters uint64) bool {
	for _, code := range t.sounds {
		if sounds&code == code {
			return true
		}
	}
	certain := certainLetters(letters)
	for i := range t.spellings {
		s := &t.spellings[i]
		if emptyLanes(s.forgive(s.wanted&^letters)|s.forgive(s.unwanted&certain)) != 0 {
			return true
		}
	}
	return false
}

// addExact accepts names with the given folded forms.
func (t *nameTest) addExact(folded ...string) {
	for _, name := range folded {
		t.spellings = append(t.spellings, newSpellingTest(name, 0))
	}
}

// addSimilar accepts every name that a.fits or a.partFit accepts.
func (t *nameTest) addSimilar(a *fuzzyName) {
	for _, code := range a.sounds {
		t.sounds = append(t.sounds, soundBits(code))
	}
	t.spellings = append(t.spellings, newSpellingTest(a.fold, mistakesIn(len(a.fold))))
	t.addExact(a.nicknames...)
	t.addExact(a.parts...)
}

// addFirstGiven accepts every name that matcher.firstGivenFit accepts for the words of a search.
func (t *nameTest) addFirstGiven(words []fuzzyName) {
	first := &words[0]
	t.addSimilar(first)
	if utf8.RuneCountInString(first.fold) == 1 { // an initial
		t.spellings = append(t.spellings, spellingTest{wanted: newSpellingTest(first.fold, 0).wanted})
	}
	for i := range first.fold { // a recorded initial, or Anne Marie for Annemarie
		if i > 0 {
			t.addExact(first.fold[:i])
		}
	}
	if len(words) > 1 {
		t.addExact(first.fold + words[1].fold)
	}
}

// sketchTest rejects most patients that a search cannot match. A name test without spellings is not applied.
type sketchTest struct {
	family, given nameTest
	// transposed tests the recorded family names against the search's given name.
	transposed       nameTest
	postcode, gender uint64 // tags, or 0
}

// mayMatch implements index.Sieve.MayMatch.
func (t *sketchTest) mayMatch(s *index.Sketch) bool {
	familySounds, familyLetters := s[sketchFamilySounds], s[sketchFamilyLetters]
	givenSounds, givenLetters := s[sketchGivenSounds], s[sketchGivenLetters]
	names := (t.family.spellings == nil || t.family.passes(familySounds, familyLetters)) &&
		(t.given.spellings == nil || t.given.passes(givenSounds, givenLetters))
	if !names && t.transposed.spellings != nil {
		names = t.family.passes(givenSounds, givenLetters) && t.transposed.passes(familySounds, familyLetters)
	}
	// The gender comes last, because the processor cannot predict that branch.
	return names && familySounds&t.postcode == t.postcode && givenSounds&t.gender == t.gender
}

// fastest returns a function with the same results as mayMatch. Most searches have a family name with one spelling and
// up to three codes. For those, it rejects a sketch with no similar name of either kind without a loop or a call.
// It must not be inlined, because the compiler would then leave the calls in its closure.
//
//go:noinline
func (t *sketchTest) fastest() func(*index.Sketch) bool {
	codes := t.family.sounds
	if len(t.family.spellings) != 1 || len(codes) == 0 || len(codes) > 3 {
		return t.mayMatch
	}
	a, b, c, spelling := codes[0], codes[len(codes)/2], codes[len(codes)-1], &t.family.spellings[0]
	return func(s *index.Sketch) bool {
		f, g := s[sketchFamilySounds], s[sketchGivenSounds]
		if f&a == a || f&b == b || f&c == c || g&a == a || g&b == b || g&c == c {
			return t.mayMatch(s)
		}
		f, g = s[sketchFamilyLetters], s[sketchGivenLetters]
		f = spelling.forgive(spelling.wanted&^f) | spelling.forgive(spelling.unwanted&certainLetters(f))
		g = spelling.forgive(spelling.wanted&^g) | spelling.forgive(spelling.unwanted&certainLetters(g))
		return emptyLanes(f)|emptyLanes(g) != 0 && t.mayMatch(s)
	}
}

// require makes t test the gender and the postcode too, unless they are empty, and returns t.
func (t *sketchTest) require(gender, postcode string) *sketchTest {
	if gender != "" {
		t.gender = genderTag(gender)
	}
	if postcode != "" && !isWildcard(postcode) {
		t.postcode = postcodeTag(postcode)
	}
	return t
}

// sieve returns a sieve with the tests of t.
func (t *sketchTest) sieve(birth dateRange) *index.Sieve {
	sieve := &index.Sieve{MayMatch: t.fastest()}
	if birth.low == birth.high {
		sieve.Field, sieve.Value = compositeBirth, birth.low
	}
	return sieve
}

// fuzzySieve returns the sieve of a fuzzy search. It accepts every document that check or scored accepts.
func (m *matcher) fuzzySieve() *index.Sieve {
	sieve := m.fuzzyTest().sieve(m.birth)
	sieve.MayMatchExcerpt = func(names []byte) bool {
		_, fit := m.fuzzyNames(names, new(score))
		return fit
	}
	return sieve
}

// fuzzyTest returns the test of fuzzySieve.
func (m *matcher) fuzzyTest() *sketchTest {
	var t sketchTest
	if m.family != "" {
		t.family.addSimilar(&m.fuzzyFamily)
	}
	if len(m.fuzzyGiven) > 0 {
		t.given.addFirstGiven(m.fuzzyGiven)
	}
	if m.family == "" || len(m.given) == 0 {
		return t.require(m.gender, m.postcode)
	}
	if len(m.fuzzyGiven) > 0 {
		t.transposed.addSimilar(&m.fuzzyGiven[0])
		t.transposed.addSimilar(&m.fuzzyFirst)
	}
	return t.require(m.gender, "") // with both names, the postcode only affects the score
}

// sameNamesSieve returns the sieve for the documents that sameNames accepts, at the search's postcode if it has one.
func (m *matcher) sameNamesSieve() *index.Sieve {
	var t sketchTest
	t.family.addExact(m.fuzzyFamily.fold)
	t.given.addExact(m.fuzzyFirst.fold)
	if len(m.fuzzyGiven) > 1 {
		t.given.addExact(m.fuzzyGiven[0].fold)
	}
	return t.require(m.gender, m.postcode).sieve(m.birth)
}

// duplicateSieve returns the sieve for the documents that duplicateCheck accepts.
func (n NewPatient) duplicateSieve() *index.Sieve {
	var t sketchTest
	if n.newborn {
		t.family.addSimilar(new(newFuzzyName(n.family)))
	} else {
		t.family.addExact(index.Fold(n.family))
	}
	return t.require(n.gender, n.postcode).sieve(dateRange{n.birth, n.birth})
}
