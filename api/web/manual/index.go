package manual

import (
	"iter"
	"strings"
	"unicode"

	"github.com/kljensen/snowball/english"
)

// index holds the manual as sequences of numbered words. The manual is small enough for a search to scan all of them,
// so there are no postings. An index does not change after it is built.
type index struct {
	vocabulary []word
	entries    []entry
	// meanLength is the mean number of words in a passage.
	meanLength float64
}

// word is a word in lower case, and its stem.
type word struct{ text, stem string }

func newWord(lower string) word { return word{lower, english.Stem(lower, false)} }

// token is an occurrence of a word: its position in the vocabulary, and its byte offsets in a text.
type token struct{ word, start, end int32 }

// entry is an indexed passage.
type entry struct {
	passage
	page                 *page
	title, heading, body []token
}

// newIndex indexes the pages in the order of the navigation.
func newIndex(b *book) *index {
	x, numbers := &index{}, map[string]int32{}
	tokenize := func(text string) (tokens []token) {
		for start, end := range wordBounds(text) {
			lower := strings.ToLower(text[start:end])
			number, ok := numbers[lower]
			if !ok {
				number = int32(len(x.vocabulary))
				numbers[lower], x.vocabulary = number, append(x.vocabulary, newWord(lower))
			}
			tokens = append(tokens, token{number, int32(start), int32(end)})
		}
		return tokens
	}
	words := 0
	for _, s := range b.sections {
		for _, link := range s.Pages {
			p := b.pages[link.URL]
			title := tokenize(p.title)
			for _, one := range p.passages {
				e := entry{passage: one, page: p, title: title, heading: tokenize(one.Heading), body: tokenize(one.text)}
				x.entries, words = append(x.entries, e), words+len(e.body)
			}
		}
	}
	x.meanLength = float64(max(words, 1)) / float64(max(len(x.entries), 1))
	return x
}

// wordBounds yields the start and end of each run of letters and digits. A name such as X-Request-ID is therefore a
// phrase, which is also found by its parts.
func wordBounds(text string) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		start := -1
		for i, r := range text + " " {
			switch inWord := unicode.IsLetter(r) || unicode.IsDigit(r); {
			case inWord && start < 0:
				start = i
			case !inWord && start >= 0:
				if !yield(start, i) {
					return
				}
				start = -1
			}
		}
	}
}
