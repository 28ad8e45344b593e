package phonetic

import "strings"

// codeLength is the length of a Soundex code, and the greatest length of a Double Metaphone code.
const codeLength = 4

// DoubleMetaphone returns the codes of a word's most likely pronunciation and of an alternative. They are equal if the
// word has only one.
func DoubleMetaphone(word string) (primary, alternate string) {
	c := cursor{word: word}
	if c.has(0, "GN", "KN", "PN", "WR", "PS") {
		c.pos++
	}
	var first, second [codeLength]byte
	var m, n int
	for c.pos < len(word) && min(m, n) < codeLength {
		s := c.next()
		m += copy(first[m:], s.primary)
		n += copy(second[n:], s.alternate)
		c.pos += s.letters
	}
	return string(first[:m]), string(second[:n])
}

// A sound is the contribution of one or more letters to the two codes. X stands for "sh" and "ch", and 0 for "th".
type sound struct {
	primary, alternate string
	letters            int
}

// both returns a sound that is the same in both pronunciations.
func both(code string, letters int) sound { return sound{code, code, letters} }

// silent returns the sound of letters that are not pronounced.
func silent(letters int) sound { return sound{letters: letters} }

// A cursor is a position in a word. The offsets that its methods take are relative to that position.
type cursor struct {
	word string
	pos  int
}

// has reports whether one of the spellings begins at an offset.
func (c cursor) has(offset int, spellings ...string) bool {
	start := c.pos + offset
	if start < 0 || start >= len(c.word) {
		return false
	}
	for _, spelling := range spellings {
		if strings.HasPrefix(c.word[start:], spelling) {
			return true
		}
	}
	return false
}

// oneOf reports whether the letter at an offset is one of letters.
func (c cursor) oneOf(offset int, letters string) bool {
	i := c.pos + offset
	return i >= 0 && i < len(c.word) && strings.IndexByte(letters, c.word[i]) >= 0
}

func (c cursor) vowel(offset int) bool { return c.oneOf(offset, "AEIOUY") }

// last reports whether the letter at an offset is the last of the word.
func (c cursor) last(offset int) bool { return c.pos+offset == len(c.word)-1 }

// wordBegins reports whether the word begins with one of the spellings.
func (c cursor) wordBegins(spellings ...string) bool { return c.has(-c.pos, spellings...) }

// absorb returns the length of a sound that includes the next letter if it is one of letters.
func (c cursor) absorb(letters string) int {
	if c.oneOf(1, letters) {
		return 2
	}
	return 1
}

// slavicOrGermanic reports whether the word's spelling rules out a Romance pronunciation.
func (c cursor) slavicOrGermanic() bool {
	return strings.ContainsAny(c.word, "WK") || strings.Contains(c.word, "CZ")
}
