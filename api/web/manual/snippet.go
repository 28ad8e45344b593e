package manual

import (
	"math/bits"
	"strings"
)

// A snippet has snippetWords words, of which snippetLead precede the match.
const (
	snippetWords = 36
	snippetLead  = 8
)

// fragment is a part of a snippet. It is plain text, which the template escapes.
type fragment struct {
	Text   string
	Marked bool
}

// snippet returns the part of a text that matches the query best, with the matching words marked.
func (q query) snippet(text string, tokens []token) (fragments []fragment) {
	first := q.snippetStart(text, tokens)
	last := min(first+snippetWords, len(tokens))
	from, to := 0, len(text)
	if first > 0 {
		// Cut only at spaces, so that a flag or a version number stays whole.
		from = strings.LastIndexByte(text[:tokens[first].start], ' ') + 1
		fragments = append(fragments, fragment{Text: "… "})
	}
	for _, t := range tokens[first:last] {
		if q.matches[t.word]&q.required != 0 {
			fragments = append(fragments, fragment{Text: text[from:t.start]}, fragment{text[t.start:t.end], true})
			from = int(t.end)
		}
	}
	ellipsis := ""
	if last < len(tokens) {
		rest, _, _ := strings.Cut(text[tokens[last-1].end:], " ")
		to, ellipsis = int(tokens[last-1].end)+len(rest), " …"
	}
	return append(fragments, fragment{Text: text[from:to] + ellipsis})
}

// snippetStart returns the start of the earliest window with the query's literal, or else with the most terms and the
// longest phrase.
func (q query) snippetStart(text string, tokens []token) (start int) {
	best := 0
	for i, t := range tokens {
		if q.matches[t.word]&q.required == 0 {
			continue
		}
		first := max(0, min(i-snippetLead, len(tokens)-snippetWords))
		if q.literal != "" && strings.HasSuffix(text[:t.end], q.literal) {
			return first
		}
		found, phrase := q.scan(tokens[first:min(first+snippetWords, len(tokens))])
		if score := bits.OnesCount32(uint32(found&q.required)) + phrase; score > best {
			best, start = score, first
		}
	}
	return start
}
