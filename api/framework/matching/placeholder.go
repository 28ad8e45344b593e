package matching

import (
	"slices"
	"strings"
	"unicode"
)

// IsPlaceholderName reports whether a name only says that there is none, as Baby Girl, Twin 1 and Unknown do. A single
// letter is not a placeholder.
func IsPlaceholderName(name string) bool {
	name = fold(name)
	return mayHavePlaceholder(name) && len(withoutPlaceholders(strings.Fields(name))) == 0
}

// mayHavePlaceholder is a cheap test that most folded names fail.
func mayHavePlaceholder(name string) bool {
	for word := range strings.SplitSeq(name, " ") {
		if mayBeginPlaceholder(word) {
			return true
		}
	}
	return false
}

func mayBeginPlaceholder(word string) bool {
	return word == "no" || word == "not" || isPlaceholderWord(word)
}

// IsPlaceholderPostcode reports whether a postcode stands for no fixed abode, an unknown address or another country.
func IsPlaceholderPostcode(postcode string) bool { return strings.HasPrefix(compact(postcode), "zz99") }

// withoutPlaceholders returns the folded words of a name that are not part of a placeholder.
func withoutPlaceholders(words []string) (kept []string) {
	if !slices.ContainsFunc(words, mayBeginPlaceholder) {
		return words
	}
	found := false
	for i := 0; i < len(words); i++ {
		word, next := words[i], ""
		if i+1 < len(words) {
			next = words[i+1]
		}
		switch {
		case found && word == "of": // the rest is the mother's name
			i = len(words)
		case next != "" && (word == "no" || word == "not") && isPlaceholderWord(word+next):
			found = true
			i++
		case isPlaceholderWord(word):
			found = true
		case !found || len(word) > 1: // drops the letter of Twin A
			kept = append(kept, word)
		}
	}
	if found {
		kept = slices.DeleteFunc(kept, isQualifier)
	}
	return kept
}

func withoutNumber(word string) string { return strings.TrimRightFunc(word, unicode.IsDigit) }

// isPlaceholderWord holds the list of placeholders. Data quality stores what it finds, so a change needs a backfill.
func isPlaceholderWord(word string) bool {
	switch withoutNumber(word) {
	case "baby", "babyboy", "babygirl", "infant", "newborn", "twin", "triplet", "unnamed", "noname",
		"unknown", "notknown", "unidentified", "anonymous", "test", "duplicate":
		return true
	}
	return false
}

// isQualifier reports whether a word belongs to a placeholder that it accompanies. Alone, it may be a real name.
func isQualifier(word string) bool {
	switch withoutNumber(word) {
	case "", "boy", "girl", "male", "female", "patient", "name", "one", "two", "three", "ii", "iii":
		return true
	}
	return false
}
