package index

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// The results of Fold and [NormalisePunctuation] are stored in search documents, postings and terms. Changing them requires raising
// each profile's DocumentVersion, which regenerates the stored documents in the background (see cluster/jobs/reindex.go).

// NormaliseInput normalises user input for storage. It applies NFC, replaces typographic apostrophes and dashes with their ASCII
// forms, and collapses and trims white space. Letters and joining characters are preserved. It is idempotent.
func NormaliseInput(s string) string {
	if isPlainASCII(s) {
		return s
	}
	return strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		if r == 'ς' || unicode.Is(unicode.Cf, r) {
			return r
		}
		return plainRune(r)
	}, norm.NFC.String(s))), " ")
}

// NormalisePunctuation normalises punctuation for comparison. It maps apostrophe-like characters to ', dashes to - and the Greek final
// sigma to σ, drops invisible characters, and collapses and trims white space. Other letters are unchanged. It is
// idempotent.
func NormalisePunctuation(s string) string {
	if isPlainASCII(s) {
		return s
	}
	return strings.Join(strings.Fields(strings.Map(plainRune, s)), " ")
}

// isPlainASCII is a fast path that reports whether s is ASCII that needs no normalisation.
func isPlainASCII(s string) bool {
	for i := range len(s) {
		c := s[i]
		if c >= utf8.RuneSelf || c < ' ' || c == '`' || c == ' ' && (i == 0 || i == len(s)-1 || s[i-1] == ' ') {
			return false
		}
	}
	return true
}

// plainRune returns the plain keyboard equivalent of r, or -1 if r is invisible.
func plainRune(r rune) rune {
	switch {
	case r < utf8.RuneSelf && r != '`':
		return r
	case isApostrophe(r):
		return '\''
	case unicode.Is(unicode.Pd, r), r == '\u2212', r == '\u2043': // minus, hyphen bullet
		return '-'
	case r == 'ς':
		return 'σ'
	case unicode.Is(unicode.Cf, r):
		return -1
	}
	return r
}

// Fold returns the form in which names and other text are compared. It converts to lower case, removes diacritics,
// apostrophes and full stops, replaces each other run of non-alphanumeric characters with one space, and trims the
// result. Thus "O’Brien" equals "OBRIEN", "Anne-Marie" equals "anne marie", and "ATTSÖN" equals "attson". It is
// idempotent.
//
// The state machine never calls Fold. Folded values are part of the mutation, so replicas running different releases
// cannot disagree.
func Fold(s string) string {
	if isFolded(s) {
		return s
	}
	var b strings.Builder
	b.Grow(len(s))
	space := false
	// Map apostrophes first, because NFKD decomposes a standalone acute accent into a space and a combining mark.
	for _, r := range norm.NFKD.String(strings.Map(plainRune, s)) {
		folded, together := foldRune(r)
		if folded == "" {
			space = space || !together
			continue
		}
		if space && b.Len() > 0 {
			b.WriteByte(' ')
		}
		space = false
		b.WriteString(folded)
	}
	return b.String()
}

// isFolded is a fast path for values that are already folded, as most are.
func isFolded(s string) bool {
	for i := range len(s) {
		if c := s[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return true
}

// foldRune folds one decomposed character. If the result is empty, together reports whether its neighbours are joined,
// as around an apostrophe, rather than separated by a space.
func foldRune(r rune) (folded string, together bool) {
	r = unicode.ToLower(r)
	switch {
	case 'a' <= r && r <= 'z', '0' <= r && r <= '9':
		return string(r), true
	case r < utf8.RuneSelf:
		return "", r == '\'' || r == '`' || r == '.'
	case isApostrophe(r), r == '\u00b7': // the middle dot of Catalan l·l
		return "", true
	}
	if spelled := spelledOut(r); spelled != "" {
		return spelled, true
	}
	switch {
	case unicode.IsLetter(r), unicode.IsDigit(r):
		return string(r), true
	case unicode.Is(unicode.M, r):
		return "", true
	}
	return "", false
}

// isApostrophe reports whether r is commonly used as an apostrophe: a quotation mark, a standalone accent, or a letter
// that is transliterated as one.
func isApostrophe(r rune) bool {
	switch r {
	case '`', '\u00b4', '\u2018', '\u2019', '\u201a', '\u201b', '\u2032', '\u2035', '\uff07', '\uff40',
		'\u02b9', '\u02bb', '\u02bc', '\u02bd', '\u02be', '\u02bf', '\u02c8', '\u02ca', '\u02cb', '\u055a', '\u05f3', '\ua78b', '\ua78c':
		return true
	}
	return false
}

// spelledOut returns the base letters of those Latin letters that Unicode does
// not decompose.
func spelledOut(r rune) string {
	switch r {
	case 'æ':
		return "ae"
	case 'œ':
		return "oe"
	case 'ß':
		return "ss"
	case 'þ':
		return "th"
	case 'ø':
		return "o"
	case 'ł', 'ŀ':
		return "l"
	case 'đ', 'ð':
		return "d"
	case 'ħ':
		return "h"
	case 'ı':
		return "i"
	case 'ŋ', 'ŉ':
		return "n"
	case 'ŧ':
		return "t"
	case 'ĸ':
		return "k"
	case 'ſ':
		return "s"
	case 'ƒ':
		return "f"
	}
	return ""
}
