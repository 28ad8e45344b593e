package matching

import (
	"slices"
	"strings"
	"unicode"
)

// maxGivenWords bounds how many given names of one name are compared.
const maxGivenWords = 16

// givenNames holds the folded given names of one name, without placeholders.
type givenNames struct {
	// words are the names, however they were divided by spaces, hyphens or fields.
	words []string
	// inFirst counts the words of the first name: two in Anne-Marie, whose twin may be Anne-Louise.
	inFirst int
}

func parseGivenNames(text string) (g givenNames) {
	separates := func(r rune) bool { return unicode.IsSpace(r) || r == '.' || r == ',' }
	g.words = strings.Fields(fold(strings.TrimSpace(strings.ReplaceAll(text, ".", " "))))
	for name := range strings.FieldsFuncSeq(text, separates) {
		if name = fold(name); name != "" {
			g.inFirst = 1 + strings.Count(name, " ")
			break
		}
	}
	if kept := withoutPlaceholders(g.words); len(kept) < len(g.words) {
		g = givenNames{kept, 1}
	}
	g.words = g.words[:min(len(g.words), maxGivenWords)]
	g.inFirst = min(g.inFirst, len(g.words))
	return g
}

func (g givenNames) first() string { return strings.Join(g.words[:g.inFirst], " ") }

// givenComparison describes how two lists of given names agree.
type givenComparison struct {
	// firstGiven compares the first names, keeping a hyphenated one whole. anyGiven compares the client's first name
	// with each of the person's.
	firstGiven, anyGiven agreement
	// further compares the other names. They conflict if each side has one that the other lacks.
	further agreement
	// givenDistance covers all the names.
	givenDistance distance
	// sameGivens means that neither side omits, shortens or reorders anything.
	sameGivens bool
}

func compareGivenNames(sent, recorded givenNames) (c givenComparison) {
	c.firstGiven = compareSpelling(sent.first(), recorded.first())
	c.anyGiven = c.firstGiven
	if c.firstGiven.isUnknown() {
		return c
	}
	a, b := joinedAs(sent.words, recorded.words), joinedAs(recorded.words, sent.words)
	long := max(sent.inFirst, recorded.inFirst)
	joined := a[0] == b[0] && sent.words[0] != recorded.words[0]
	if joined || long <= min(len(a), len(b)) && slices.Equal(a[:long], b[:long]) {
		c.firstGiven, c.anyGiven = equal, equal
	}
	for i := 0; i < len(b) && c.anyGiven != equal; i++ {
		c.anyGiven = max(c.anyGiven, compareSpelling(sent.first(), b[i]))
		if i > 0 && sent.first() == b[i-1]+" "+b[i] {
			c.anyGiven = equal
		}
	}
	c.sameGivens = slices.Equal(a, b)

	if isReordered(a, b) {
		c.further, c.givenDistance = compareWordSets(a, b)
		if min(len(a), len(b)) == 1 { // a middle name alone
			c.further, c.givenDistance = notSent, far
		}
		if len(a) != len(b) || c.further != equal {
			c.givenDistance = far
		}
		return c
	}
	c.further, c.givenDistance = compareWordSets(a[1:], b[1:])
	c.givenDistance = c.givenDistance.plus(distanceOf(a[0], b[0]))
	return c
}

// joinedAs joins each two neighbouring words that the other side writes as one, as in Annemarie.
func joinedAs(words, other []string) []string {
	for i := 0; i+1 < len(words); i++ {
		if !isInitial(words[i+1]) && slices.Contains(other, words[i]+words[i+1]) {
			words = slices.Concat(words[:i], []string{words[i] + words[i+1]}, words[i+2:])
		}
	}
	return words
}

// isReordered reports whether the first word of either list fits a later word of the other better than its first.
func isReordered(a, b []string) bool {
	first := compareWords(a[0], b[0])
	if first == equal {
		return false
	}
	return slices.ContainsFunc(b[1:], func(word string) bool { return compareWords(a[0], word) > first }) ||
		slices.ContainsFunc(a[1:], func(word string) bool { return compareWords(word, b[0]) > first })
}

// compareWordSets pairs the words of two lists in any order, closest first, and returns the weakest pair's agreement.
func compareWordSets(sent, recorded []string) (agreement, distance) {
	switch {
	case len(sent) == 0:
		return notSent, exact
	case len(recorded) == 0:
		return notRecorded, exact
	case slices.Equal(sent, recorded):
		return equal, exact
	}
	sent, recorded = slices.Clone(sent), slices.Clone(recorded)
	total := exact
	for level := equal; level > conflict; level-- {
		for i := len(sent) - 1; i >= 0; i-- {
			at := slices.IndexFunc(recorded, func(word string) bool { return compareWords(sent[i], word) == level })
			if at < 0 {
				continue
			}
			if !abbreviates(sent[i], recorded[at]) {
				total = total.plus(distanceOf(sent[i], recorded[at]))
			}
			sent = slices.Delete(sent, i, i+1)
			recorded = slices.Delete(recorded, at, at+1)
		}
		if len(sent) == 0 || len(recorded) == 0 {
			return level, total
		}
	}
	return conflict, far
}

// compareWords compares two further names. An initial counts like a homophone. Twins' names often rhyme, so one letter
// makes a short name another name.
func compareWords(a, b string) agreement {
	spelling := compareSpelling(a, b)
	switch {
	case spelling != equal && abbreviates(a, b):
		return soundsAlike
	case spelling == oneLetterOff && !isMisspelling(a, b):
		return conflict
	}
	return spelling
}

// closest combines the comparisons with two of a person's names. The further names count only where the first name
// fits best.
func (c givenComparison) closest(other givenComparison) givenComparison {
	if other.anyGiven > c.anyGiven {
		c, other = other, c
	}
	c.firstGiven = max(c.firstGiven, other.firstGiven)
	if other.anyGiven == c.anyGiven {
		c.further = max(c.further, other.further)
		c.givenDistance = max(c.givenDistance, other.givenDistance)
		c.sameGivens = c.sameGivens || other.sameGivens
	}
	return c
}
