package fhir

import (
	"bytes"
	"html"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"
)

const (
	// minPartialLetters is how many letters a word needs to be found inside a longer one: "penicillin" must find
	// "Phenoxymethylpenicillin", and "male" must not find "female".
	minPartialLetters = 5
	// minJoinedDigits is how many digits a number needs before hyphens in it are ignored: the lot "4120001" must find
	// "4120-001", and "12" must not find "1-2 tablets".
	minJoinedDigits = 5
	// maxJoinedWords bounds how many consecutive words of a query are also tried as one word.
	maxJoinedWords = 6
)

// Content is a parsed _content value, with one element for each word. A word is a run of letters and digits.
//
// A resource matches if every word is covered by a term that occurs in it. A word's terms are the word itself and its
// concatenations with the following words, so "co-amoxiclav" finds "coamoxiclav". foldedText handles the other direction.
type Content []contentWord

type contentWord struct {
	// terms[i] covers this word and the i words after it.
	terms []term
	// optional is set for the "s" of a possessive, so that "Crohn's" finds "Crohn disease".
	optional bool
}

// term is a folded word, or several concatenated.
type term struct {
	text []byte
	// partial allows a match inside a longer word, and longNumber a match across a hyphen between digits.
	partial, longNumber bool
}

func newTerm(text []byte, hadSpace bool) term {
	digits := 0
	for _, r := range string(text) {
		if unicode.IsDigit(r) {
			digits++
		}
	}
	return term{
		text:       text,
		partial:    !hadSpace && digits == 0 && utf8.RuneCount(text) >= minPartialLetters,
		longNumber: digits >= minJoinedDigits,
	}
}

// ParseContent parses a _content value. The result is empty if the text has no letter or digit.
func ParseContent(text string) Content {
	var words [][]byte
	var separators []separator
	eachWord(text, func(before separator, word []byte) {
		words, separators = append(words, bytes.Clone(word)), append(separators, before)
	})
	c := make(Content, len(words))
	for i, joined := range words {
		c[i] = contentWord{terms: []term{newTerm(joined, false)}, optional: separators[i] == apostrophe && string(joined) == "s"}
		hadSpace := false
		for next := i + 1; next < min(i+maxJoinedWords, len(words)); next++ {
			left, right, between := joined[len(joined)-1], words[next][0], separators[next]
			numbers := isASCIIDigit(left) && isASCIIDigit(right)
			// Unlike a record's text, a query may also have a space for a hyphen: "co amoxiclav".
			if !between.joins(left, right) && (between != space || numbers) {
				break
			}
			joined, hadSpace = slices.Concat(joined, words[next]), hadSpace || between == space
			t := newTerm(joined, hadSpace)
			if numbers && !t.longNumber {
				break
			}
			c[i].terms = append(c[i].terms, t)
		}
	}
	return c
}

// HasContent reports whether a resource in JSON holds every word of a _content value. See [Content.In].
func HasContent(resource []byte, text string) bool { return ParseContent(text).In(resource) }

// In reports whether each word occurs in some text of a resource in JSON. It ignores letter case, accents, word order,
// hyphens, apostrophes, inline markup and the space between letters and digits. A word of five letters or more, without
// a digit, may be part of a longer one. An empty Content matches nothing.
func (c Content) In(resource []byte) bool {
	covered, missing := make([]bool, len(c)), 0
	for i, w := range c {
		covered[i] = w.optional
		if !w.optional {
			missing++
		}
	}
	eachText(resource, nil, func(_ string, folded *foldedText) bool {
		for i, w := range c {
			for following, t := range w.terms {
				words := covered[i : i+following+1]
				if !slices.Contains(words, false) || !folded.has(t) {
					continue
				}
				for k := range words {
					if !words[k] {
						words[k], missing = true, missing-1
					}
				}
			}
		}
		return missing > 0
	})
	return len(c) > 0 && missing == 0
}

// Passages returns up to limit distinct texts of a resource that hold one of the words, without markup. If set,
// annotate rewrites markup before it is removed. Invisible characters that it adds beside a tag do not affect matching.
func (c Content) Passages(resource []byte, limit int, annotate func(xhtml string) string) (passages []string) {
	eachText(resource, annotate, func(text string, folded *foldedText) bool {
		if slices.ContainsFunc(c, func(w contentWord) bool { return !w.optional && slices.ContainsFunc(w.terms, folded.has) }) {
			text = strings.Join(strings.Fields(strings.ReplaceAll(text, removedTag, "")), " ")
			if !slices.Contains(passages, text) {
				passages = append(passages, text)
			}
		}
		return len(passages) < limit
	})
	return passages
}

const (
	// removedTag, the invisible word joiner, replaces markup that may stand inside a word.
	removedTag     = "\u2060"
	inlineElements = `(?:a|abbr|acronym|b|big|cite|code|del|dfn|em|font|i|ins|kbd|mark|q|s|samp|small|span|strike|strong|sub|sup|tt|u|var|wbr)`
)

var (
	inlineMarkup = regexp.MustCompile(`(?is)</?` + inlineElements + `(?:\s[^<>]*)?/?>|<!--.*?-->`)
	// bareTag matches in escaped plain text. It has no attributes, because "<a week, but >3 days" is not a tag.
	bareTag = regexp.MustCompile(`(?i)&lt;(/?` + inlineElements + `/?)&gt;`)
)

// eachText yields the strings of a resource and the blocks of its narratives, each also in folded form. It skips fields
// that only programs read, because every resource would otherwise match "fhir" and "snomed".
func eachText(resource []byte, annotate func(string) string, yield func(text string, folded *foldedText) bool) {
	var name []byte
	var folded foldedText
	give := func(text string) bool {
		folded.reset(text)
		return yield(text, &folded)
	}
	for at := 0; ; {
		quote := bytes.IndexByte(resource[at:], '"')
		if quote < 0 {
			return
		}
		start := at + quote
		at = skipString(resource, start)
		if next := skipSpace(resource, at); next < len(resource) && resource[next] == ':' {
			name = resource[start+1 : at-1]
			continue
		}
		switch string(name) {
		case "resourceType", "system", "url", "fullUrl", "reference", "profile", "data", "hash", "contentType", "versionId":
			continue
		}
		text, isMarkup := gjson.ParseBytes(resource[start:at]).Str, string(name) == "div"
		if !isMarkup && strings.Contains(text, "<") {
			text, isMarkup = bareTag.ReplaceAllString(html.EscapeString(text), "<$1>"), true
		}
		if isMarkup && annotate != nil {
			text = annotate(text)
		}
		var more bool
		if isMarkup {
			more = eachBlock(text, give)
		} else {
			more = give(text)
		}
		if !more {
			return
		}
	}
}

// eachBlock yields the text between the block-level tags of XHTML. It reports whether yield accepted every block.
func eachBlock(xhtml string, yield func(text string) bool) bool {
	for rest := inlineMarkup.ReplaceAllString(xhtml, removedTag); rest != ""; {
		var text string
		if literal, ok := strings.CutPrefix(rest, "<![CDATA["); ok {
			text, rest, _ = strings.Cut(literal, "]]>")
		} else if rest[0] == '<' {
			_, rest, _ = strings.Cut(rest, ">")
			continue
		} else {
			text, _, _ = strings.Cut(rest, "<")
			text, rest = html.UnescapeString(text), rest[len(text):]
		}
		if !yield(text) {
			return false
		}
	}
	return true
}
