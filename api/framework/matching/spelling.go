package matching

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/index"
)

// MinSoundSimilarity is the minimum index.Similarity of names that sound alike. Soundex alone would match Robert with
// Rupert.
const MinSoundSimilarity = 0.65

// compareSpelling compares two folded names, ignoring spaces.
func compareSpelling(sent, recorded string) agreement {
	a, b := withoutSpaces(sent), withoutSpaces(recorded)
	switch exactly := compareValues(a, b); {
	case exactly != conflict:
		return exactly
	case soundAlike(sent, recorded):
		return soundsAlike
	case isOneLetterOff(a, b):
		return oneLetterOff
	}
	return conflict
}

func soundAlike(a, b string) bool {
	codes := index.PhoneticCodes(a)
	shared := func(code string) bool { return slices.Contains(codes, code) }
	return slices.ContainsFunc(index.PhoneticCodes(b), shared) && index.Similarity(a, b) >= MinSoundSimilarity
}

// isOneLetterOff reports whether two different names differ by one added, missing or replaced letter. From four letters
// on, two exchanged neighbours count as well: in shorter names they make another name, such as Amy and May.
func isOneLetterOff(a, b string) bool {
	x, y := []rune(a), []rune(b)
	length := max(len(x), len(y))
	// A Chinese character or Korean syllable is a whole part of a name, and siblings often share the other part.
	if length < 2 || strings.ContainsFunc(a+b, func(r rune) bool { return unicode.In(r, unicode.Han, unicode.Hangul) }) {
		return false
	}
	for len(x) > 0 && len(y) > 0 && x[0] == y[0] {
		x, y = x[1:], y[1:]
	}
	for len(x) > 0 && len(y) > 0 && x[len(x)-1] == y[len(y)-1] {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	return len(x) <= 1 && len(y) <= 1 || length >= 4 && len(x) == 2 && len(y) == 2 && x[0] == y[1] && x[1] == y[0]
}

// isMisspelling reports whether two folded names differ by a slip that rarely makes another name. Changing a letter of
// a short name often does, as in Hall and Hill or Jayden and Jaylen. Exchanging two letters seldom does.
func isMisspelling(a, b string) bool {
	const shortestChanged, shortestExchanged = 7, 5
	a, b = withoutSpaces(a), withoutSpaces(b)
	if a == b || !isOneLetterOff(a, b) {
		return false
	}
	x, y := []rune(a), []rune(b)
	slices.Sort(x)
	slices.Sort(y)
	return max(len(x), len(y)) >= shortestChanged || len(x) >= shortestExchanged && slices.Equal(x, y)
}

// abbreviates reports whether either of two folded names is the initial of the other.
func abbreviates(a, b string) bool {
	return isInitial(a) && strings.HasPrefix(b, a) || isInitial(b) && strings.HasPrefix(a, b)
}

func isInitial(folded string) bool { return utf8.RuneCountInString(folded) == 1 }

// fold is index.Fold, with a fast path for ASCII words.
func fold(text string) string {
	for i := range len(text) {
		switch c := text[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		case c != ' ' || i == 0 || i == len(text)-1 || text[i-1] == ' ':
			return index.Fold(text)
		}
	}
	return strings.ToLower(text)
}

// compact returns a name or postcode in lower case, without accents, punctuation and spaces.
func compact(text string) string { return withoutSpaces(fold(text)) }

func withoutSpaces(text string) string { return strings.ReplaceAll(text, " ", "") }
