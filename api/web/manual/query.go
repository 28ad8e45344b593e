package manual

import (
	"strings"
	"unicode/utf8"

	"github.com/kljensen/snowball/english"
)

const (
	// maxQueryLength limits the characters of a query, and maxTerms its words.
	maxQueryLength = 200
	maxTerms       = 32
	// minPrefix is the number of bytes from which a term also matches the start of a longer word.
	minPrefix = 3
)

// termSet has one bit for each term of a query, with the first term in the lowest bit.
type termSet uint32

// query is a search text, resolved against the vocabulary of an index.
type query struct {
	// all has every term. required omits stop words such as "the", unless the query has no others.
	all, required termSet
	// For each word of the vocabulary, exact has the terms with the same stem, and matches also has its prefixes.
	exact, matches []termSet
	// If set, literal is the whole query, which is one name that begins with punctuation, such as --shards.
	literal string
}

// parseQuery returns false if the text exceeds a limit. There are no operators.
func (x *index) parseQuery(text string) (q query, ok bool) {
	if utf8.RuneCountInString(text) > maxQueryLength {
		return q, false
	}
	var terms []word
	for start, end := range wordBounds(text) {
		terms = append(terms, newWord(strings.ToLower(text[start:end])))
	}
	if len(terms) > maxTerms {
		return q, false
	}
	q.exact, q.matches = make([]termSet, len(x.vocabulary)), make([]termSet, len(x.vocabulary))
	for i, term := range terms {
		bit, stop := termSet(1)<<i, english.IsStopWord(term.text)
		q.all |= bit
		if !stop {
			q.required |= bit
		}
		for n, w := range x.vocabulary {
			if w.stem == term.stem {
				q.exact[n] |= bit
				q.matches[n] |= bit
			} else if !stop && len(term.text) >= minPrefix && strings.HasPrefix(w.text, term.text) {
				q.matches[n] |= bit
			}
		}
	}
	if q.required == 0 {
		q.required = q.all
	}
	if strings.IndexAny(text, "-$_/") == 0 && !strings.Contains(text, " ") {
		q.literal = text
	}
	return q, true
}

// scan returns the terms that occur in tokens, and the length of the longest run of them in the query's order.
func (q query) scan(tokens []token) (found termSet, phrase int) {
	for i, t := range tokens {
		run := q.matches[t.word]
		found |= run
		for length := 1; run != 0; length++ {
			phrase = max(phrase, length)
			if i+length == len(tokens) {
				break
			}
			run = (run << 1) & q.matches[tokens[i+length].word]
		}
	}
	return found, phrase
}
