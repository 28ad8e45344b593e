package fhir

import (
	"bytes"
	"html"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"golang.org/x/text/unicode/norm"
)

// partFrom is how many letters a word needs to be found inside a longer one: "penicillin" has to find
// "Phenoxymethylpenicillin", and "male" must not find "female".
const partFrom = 5

// Content is the words of a _content value, in lower case and without accents.
type Content []string

// ParseContent returns the words of a text, each once. A word is a run of letters and digits.
func ParseContent(text string) Content {
	words := strings.Fields(string(appendWords(nil, text)))
	slices.Sort(words)
	return slices.Compact(words)
}

// HasContent reports whether a resource in JSON holds every word of a _content value. See [Content.In].
func HasContent(resource []byte, text string) bool { return ParseContent(text).In(resource) }

// In reports whether each word stands in some text of a resource in JSON. A word of five letters or more, without a digit, may be
// part of a longer one. Letter case, accents and order do not matter. Nothing holds a Content without words.
func (c Content) In(resource []byte) bool {
	missing := slices.Clone(c)
	eachText(resource, func(_ string, words []byte) bool {
		missing = slices.DeleteFunc(missing, func(word string) bool { return hasWord(words, word) })
		return len(missing) > 0
	})
	return len(c) > 0 && len(missing) == 0
}

// Passages returns the first texts of a resource that hold one of the words, each once and without markup.
func (c Content) Passages(resource []byte, most int) (passages []string) {
	eachText(resource, func(text string, words []byte) bool {
		if slices.ContainsFunc(c, func(word string) bool { return hasWord(words, word) }) {
			if text = strings.Join(strings.Fields(text), " "); !slices.Contains(passages, text) {
				passages = append(passages, text)
			}
		}
		return len(passages) < most
	})
	return passages
}

// eachText yields the strings of a resource, and the pieces between the tags of its narratives, each with its words between
// blanks. Members that only programs read are passed over: every resource would hold "fhir" and "snomed".
func eachText(resource []byte, yield func(text string, words []byte) bool) {
	var name, words []byte
	give := func(text string) bool {
		words = append(appendWords(append(words[:0], ' '), text), ' ')
		return yield(text, words)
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
		case "div":
			for rest := gjson.ParseBytes(resource[start:at]).Str; rest != ""; {
				var text string
				text, rest, _ = strings.Cut(rest, "<")
				_, rest, _ = strings.Cut(rest, ">")
				if !give(html.UnescapeString(text)) {
					return
				}
			}
		default:
			if !give(gjson.ParseBytes(resource[start:at]).Str) {
				return
			}
		}
	}
}

// appendWords appends a text in lower case and without accents, with a blank for all that is no letter or digit.
func appendWords(dst []byte, text string) []byte {
	for _, r := range norm.NFKD.String(text) {
		switch {
		case unicode.IsLetter(r) || unicode.IsDigit(r):
			dst = utf8.AppendRune(dst, unicode.ToLower(r))
		case !unicode.Is(unicode.Mn, r):
			dst = append(dst, ' ')
		}
	}
	return dst
}

// hasWord looks for a word among words that begin and end with a blank.
func hasWord(words []byte, word string) bool {
	if !bytes.Contains(words, []byte(word)) {
		return false
	}
	return utf8.RuneCountInString(word) >= partFrom && !strings.ContainsFunc(word, unicode.IsDigit) || bytes.Contains(words, []byte(" "+word+" "))
}
