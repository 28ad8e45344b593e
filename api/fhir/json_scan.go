package fhir

import (
	"bytes"
	"errors"
)

// The scanner locates the parts of valid JSON without decoding them. Its input is stored data that AppendJSON wrote or
// ParseJSON checked. On invalid input it returns a *SyntaxError or finds fewer parts, but never panics.

// eachMember calls f for each field of the object in raw, with the undecoded name and the offsets of the name's opening
// quote, the value and the field's end.
func eachMember(raw []byte, f func(name []byte, start, value, end int) error) error {
	at := skipSpace(raw, 0)
	if at == len(raw) || raw[at] != '{' {
		return &SyntaxError{Offset: at, Reason: "expected an object"}
	}
	for at = skipSpace(raw, at+1); at < len(raw) && raw[at] != '}'; at = skipComma(raw, at) {
		nameEnd := skipValue(raw, at)
		value := skipSpace(raw, skipSpace(raw, nameEnd)+1)
		if raw[at] != '"' || nameEnd-at < 2 || value >= len(raw) {
			return &SyntaxError{Offset: at, Reason: "expected a member"}
		}
		end := skipValue(raw, value)
		if err := f(raw[at+1:nameEnd-1], at, value, end); err != nil {
			return err
		}
		if end == at {
			break
		}
		at = end
	}
	if at >= len(raw) {
		return &SyntaxError{Offset: at, Reason: "unexpected end"}
	}
	return nil
}

// eachItem calls f for every element of the array in raw, with its start and end.
func eachItem(raw []byte, f func(start, end int) error) error {
	at := skipSpace(raw, 0)
	if at == len(raw) || raw[at] != '[' {
		return &SyntaxError{Offset: at, Reason: "expected an array"}
	}
	for at = skipSpace(raw, at+1); at < len(raw) && raw[at] != ']'; at = skipComma(raw, at) {
		end := skipValue(raw, at)
		if end == at {
			return &SyntaxError{Offset: at, Reason: "expected a value"}
		}
		if err := f(at, end); err != nil {
			return err
		}
		at = end
	}
	if at >= len(raw) {
		return &SyntaxError{Offset: at, Reason: "unexpected end"}
	}
	return nil
}

func skipSpace(raw []byte, at int) int {
	for at < len(raw) && (raw[at] == ' ' || raw[at] == '\n' || raw[at] == '\t' || raw[at] == '\r') {
		at++
	}
	return min(at, len(raw))
}

func skipComma(raw []byte, at int) int {
	at = skipSpace(raw, at)
	if at < len(raw) && raw[at] == ',' {
		at = skipSpace(raw, at+1)
	}
	return at
}

// skipValue returns the end of the value that starts at at.
func skipValue(raw []byte, at int) int {
	depth := 0
	for at < len(raw) {
		switch raw[at] {
		case '"':
			at = skipString(raw, at)
		case '{', '[':
			depth++
			at++
		case '}', ']':
			if depth == 0 {
				return at
			}
			depth--
			at++
		case ',', ':', ' ', '\n', '\t', '\r':
			if depth == 0 {
				return at
			}
			at++
			continue
		default:
			at++
			if depth == 0 && at < len(raw) && !isDelimiter(raw[at]) {
				continue
			}
		}
		if depth == 0 {
			return at
		}
	}
	return at
}

func isDelimiter(c byte) bool {
	switch c {
	case ',', ':', '}', ']', ' ', '\n', '\t', '\r':
		return true
	}
	return false
}

// skipString returns the end of the string whose quote is at start.
func skipString(raw []byte, start int) int {
	for at := start + 1; at < len(raw); at++ {
		quote := bytes.IndexByte(raw[at:], '"')
		if quote < 0 {
			break
		}
		at += quote
		first := at // start of the backslashes before the quote
		for first > start+1 && raw[first-1] == '\\' {
			first--
		}
		if (at-first)%2 == 0 {
			return at + 1
		}
	}
	return len(raw)
}

// StringField returns the undecoded text of a string field of the object in raw, or "" if there is none. It is meant for
// codes and URLs, which contain no escapes.
func StringField(raw []byte, name string) string {
	text := ""
	// Treat a malformed object as lacking the field.
	_ = eachMember(raw, func(have []byte, _, value, end int) error {
		if string(have) != name {
			return nil
		}
		if raw[value] == '"' && end-value >= 2 {
			text = string(raw[value+1 : end-1])
		}
		return errFound
	})
	return text
}

// errFound stops a scan early.
var errFound = errors.New("fhir: found")
