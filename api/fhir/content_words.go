package fhir

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// separator classifies the characters between two words. If there are several, the highest class applies.
type separator uint8

const (
	noSeparator separator = iota
	// joiner is a hyphen, inline markup or an invisible character. People write the same word with and without it.
	joiner
	apostrophe
	// fullStop joins the letters of an abbreviation such as "i.v.", but never digits.
	fullStop
	space
	punctuation
)

func separatorOf(r rune) separator {
	switch r {
	case '\'', '`', '´', '‘', '’', '‛', '′', 'ʼ', 'ʻ', '＇':
		return apostrophe
	case '.':
		return fullStop
	case '*', '_': // Markdown emphasis
		return joiner
	}
	switch {
	case unicode.IsLetter(r) || unicode.IsDigit(r) || unicode.Is(unicode.Mn, r):
		return noSeparator
	case unicode.IsSpace(r):
		return space
	case unicode.In(r, unicode.Dash, unicode.Cf):
		return joiner
	}
	return punctuation
}

// eachWord yields each run of letters and digits in a text, in lower case and without accents, with the separator
// before it. The word is only valid during the call.
func eachWord(text string, yield func(before separator, word []byte)) {
	var word []byte
	before := punctuation
	add := func(r rune, class separator) {
		switch {
		case class != noSeparator && len(word) > 0:
			yield(before, word)
			word, before = word[:0], class
		case class != noSeparator:
			before = max(before, class)
		case r < utf8.RuneSelf || !unicode.Is(unicode.Mn, r):
			word = utf8.AppendRune(word, unicode.ToLower(r))
		}
	}
	for _, r := range text {
		// Decomposition would turn an acute accent that stands for an apostrophe into a space.
		if class := separatorOf(r); r < utf8.RuneSelf || class == apostrophe {
			add(r, class)
			continue
		}
		for _, part := range norm.NFKD.String(string(r)) {
			add(part, separatorOf(part))
		}
	}
	add(' ', space)
}

// joins reports whether two words may also be written as one. left and right are the bytes beside the separator.
func (s separator) joins(left, right byte) bool {
	switch {
	case isASCIIDigit(left) && isASCIIDigit(right):
		return s == joiner
	case isASCIIDigit(left) || isASCIIDigit(right):
		return s <= space && s != fullStop
	}
	return s <= fullStop
}

func isASCIIDigit(c byte) bool { return '0' <= c && c <= '9' }

// foldedText is a text prepared for matching. Words that may be written as one are concatenated, and others are
// separated by a space: "Co-amoxiclav 625 mg, daily" becomes " coamoxiclav625mg daily ".
type foldedText struct {
	text []byte
	// edge has one element for each byte of text. It is true where a word starts or the word before has ended.
	edge []bool
}

// reset replaces the text and reuses the buffers.
func (f *foldedText) reset(text string) {
	f.text, f.edge = f.text[:0], f.edge[:0]
	eachWord(text, func(before separator, word []byte) {
		if len(f.text) == 0 || !before.joins(f.text[len(f.text)-1], word[0]) {
			f.text, f.edge = append(f.text, ' '), append(f.edge, true)
		}
		start := len(f.text)
		f.text, f.edge = append(f.text, word...), append(f.edge, make([]bool, len(word))...)
		f.edge[start] = true
		// A quantity such as "5mg" is two words. Any other mix of letters and digits is a code, and stays whole.
		if unit := bytes.TrimLeft(word, "0123456789"); len(unit) > 0 && !bytes.ContainsAny(unit, "0123456789") {
			f.edge[len(f.text)-len(unit)] = true
		}
	})
	f.text, f.edge = append(f.text, ' '), append(f.edge, true)
}

// has reports whether the text contains a term.
func (f *foldedText) has(t term) bool {
	for from := 0; ; {
		found := bytes.Index(f.text[from:], t.text)
		if found < 0 {
			return false
		}
		start, end := from+found, from+found+len(t.text)
		if t.partial || f.edge[start] && f.edge[end] && (t.longNumber || !f.joinsDigits(start, end)) {
			return true
		}
		from = start + 1
	}
}

// joinsDigits reports whether a separator was removed between two digits in text[start:end].
func (f *foldedText) joinsDigits(start, end int) bool {
	for i := start + 1; i < end; i++ {
		if f.edge[i] && isASCIIDigit(f.text[i-1]) && isASCIIDigit(f.text[i]) {
			return true
		}
	}
	return false
}
