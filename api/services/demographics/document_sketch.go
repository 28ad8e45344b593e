package demographics

import (
	"math"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/index"
)

// A patient's sketch summarises the names, genders and postcodes of the search document in 32 bytes. Family names and
// given names each have two words:
//
//   - The first is a Bloom filter of their phonetic codes. Its top 16 bits hold tags: a Bloom filter of the postcodes for
//     family names, and the genders for given names.
//   - The second holds the letter sets of three spellings, side by side in lanes. Further spellings join the third.
//
// One edit adds at most one letter to a set and removes at most one, so the sets of a name and of its misspelling are
// close. search_sieve.go has the tests that use these facts.
const (
	sketchFamilySounds = iota
	sketchFamilyLetters
	sketchGivenSounds
	sketchGivenLetters
)

const (
	// soundBitCount is the size of the Bloom filter of phonetic codes.
	soundBitCount = 48
	// allTags matches every postcode or gender.
	allTags uint64 = math.MaxUint16 << soundBitCount
)

// letterSet has one of 20 bits for each byte of a folded name, except spaces. Rare letters share their bits.
type letterSet uint64

// A lane has the 20 bits of a letter set, and above them a guard bit that stops borrows in subtractions.
const (
	laneWidth, lanes = 21, 3
	allLetters       = 1<<(laneWidth-1) - 1
	laneOnes         = 1 | 1<<laneWidth | 1<<(2*laneWidth)
	laneGuards       = laneOnes << (laneWidth - 1)
	lastLane         = allLetters << (2 * laneWidth)
	// severalSpellings marks the last lane as a union, so a matching name need not have all of its letters.
	severalSpellings = 1 << 63
)

// letterBit returns the bit of a letter from a to z. The letters from u to z share those of the six rarest others.
func letterBit(c byte) letterSet { return 1 << (("abcdefghijklmnopqrstqpfkjb"[c-'a'] - 'a') % 32) }

// lettersOf returns the letter set of a folded name.
func lettersOf(folded string) (set letterSet) {
	for i := range len(folded) {
		if c := folded[i]; c != ' ' {
			set |= letterBit('a' + (c-'a')%26)
		}
	}
	return set
}

// plainLetters returns the letter set and the length of the longest prefix of name that has only the letters a to z.
// Most names have no others, and need no folding.
func plainLetters(name string) (set letterSet, length int) {
	for ; length < len(name) && name[length]-'a' < 26; length++ {
		set |= letterBit(name[length])
	}
	return set, length
}

// shortHash hashes a value of a few bytes. Only its high bits are well mixed.
func shortHash(value string) (h uint64) {
	for i := range len(value) {
		h = h<<7 ^ uint64(value[i])
	}
	h *= 0x9e3779b97f4a7c15
	return (h ^ h>>32) * 0x9e3779b97f4a7c15
}

// soundBits returns the three bits of a phonetic code.
func soundBits(code string) uint64 {
	h := shortHash(code)
	bit := func(part uint16) uint64 { return 1 << (uint32(part) * soundBitCount >> 16 % 64) }
	return bit(uint16(h>>48)) | bit(uint16(h>>32)) | bit(uint16(h>>16))
}

// postcodeTag returns the two bits of a postcode.
func postcodeTag(postcode string) uint64 {
	h := shortHash(postcode)
	return 1<<(soundBitCount+h>>60) | 1<<(soundBitCount+h>>56%16)
}

// genderTag returns the bit of a gender's letter.
func genderTag(letter string) uint64 { return 1 << (soundBitCount + letter[0]%16) }

// nameSketch collects the family names or the given names of a sketch.
type nameSketch struct {
	sounds    uint64
	sets      [lanes]letterSet
	spellings int
}

// add adds the letter set of a spelling.
func (n *nameSketch) add(set letterSet) {
	switch {
	case n.spellings == 0:
		n.sets = [lanes]letterSet{set, set, set}
	case set == n.sets[0] || set == n.sets[1] || set == n.sets[2]:
		return
	case n.spellings < lanes:
		n.sets[n.spellings] = set
	default:
		n.sets[lanes-1] |= set
	}
	n.spellings++
}

// matchAll makes the names pass every test.
func (n *nameSketch) matchAll() { n.sets[lanes-1], n.spellings = allLetters, lanes+1 }

// addFamily adds a family name and each of its parts.
func (n *nameSketch) addFamily(name string) {
	if set, length := plainLetters(name); length == len(name) {
		n.add(set)
		return
	}
	folded := index.Fold(name)
	n.add(lettersOf(folded))
	for _, part := range partsOf(folded) {
		n.add(lettersOf(part))
	}
}

// addGiven adds each of the joined given names, and each of their words.
func (n *nameSketch) addGiven(names string) {
	for more := true; more; {
		if set, length := plainLetters(names); length == len(names) || names[length] == givenSeparator[0] {
			n.add(set)
			names, more = names[min(length+1, len(names)):], length < len(names)
			continue
		}
		var name string
		name, names, more = strings.Cut(names, givenSeparator)
		if index.NormalisePunctuation(name) != name {
			n.matchAll() // the document has no phonetic codes for the words of the normalised name
		}
		var whole letterSet
		for word := range strings.FieldsFuncSeq(name, betweenWords) {
			set := lettersOf(index.Fold(word))
			n.add(set)
			whole |= set
		}
		n.add(whole)
	}
}

// letters returns the lanes.
func (n *nameSketch) letters() uint64 {
	word := uint64(n.sets[0] | n.sets[1]<<laneWidth | n.sets[2]<<(2*laneWidth))
	if n.spellings > lanes {
		word |= severalSpellings
	}
	return word
}

// sketchOf implements index.Profile.Sketch. Details that a search ignores for a restricted patient pass every test.
func sketchOf(document []byte) index.Sketch {
	var family, given nameSketch
	for f, v := range index.Document(document).All() {
		switch f {
		case fieldFamily, fieldPastFamily:
			family.addFamily(v)
		case fieldGiven, fieldPastGiven:
			given.addGiven(v)
		case fieldFamilySound:
			family.sounds |= soundBits(v)
		case fieldGivenSound, fieldMoreGivenSound:
			given.sounds |= soundBits(v)
		case fieldPostcode, fieldPastPostcode:
			family.sounds |= postcodeTag(v)
		case fieldGender, fieldPastGender:
			given.sounds |= genderTag(v)
		case fieldSecurity:
			family.sounds |= allTags
			if documentSecurity(document) == people.VeryRestricted {
				given.sounds |= allTags
				given.matchAll()
			}
		}
	}
	return index.Sketch{
		sketchFamilySounds: family.sounds, sketchFamilyLetters: family.letters(),
		sketchGivenSounds: given.sounds, sketchGivenLetters: given.letters(),
	}
}

// appendNames implements index.Profile.AppendExcerpt. The excerpt is a document with only the names. A very restricted
// patient has none, because a search ignores their given names.
func appendNames(b, document []byte) []byte {
	excerpt := index.Document(b)
	for f, v := range index.Document(document).All() {
		switch f {
		case fieldFamily, fieldPastFamily, fieldGiven, fieldPastGiven:
			excerpt = excerpt.With(f, v)
		case fieldSecurity:
			if documentSecurity(document) == people.VeryRestricted {
				return b
			}
		}
	}
	return excerpt
}
