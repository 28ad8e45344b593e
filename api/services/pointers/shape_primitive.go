package pointers

import (
	"strings"
	"time"
)

// The patterns of FHIR primitives, as error messages quote them. The checks do not use regexp, which is slower and
// lacks the lookahead that idPattern needs.
const (
	stringPattern   = `[ \r\n\t\S]+`
	codePattern     = `[^\s]+(\s[^\s]+)*`
	uriPattern      = `\S*`
	elementPattern  = `[A-Za-z0-9\-\.]{1,64}`
	base64Pattern   = `(\s*([0-9a-zA-Z\+\/=]){4}\s*)+`
	instantPattern  = `([0-9]([0-9]([0-9][1-9]|[1-9]0)|[1-9]00)|[1-9]000)-(0[1-9]|1[0-2])-(0[1-9]|[1-2][0-9]|3[0-1])T([01][0-9]|2[0-3]):[0-5][0-9]:([0-5][0-9]|60)(\.[0-9]+)?(Z|(\+|-)((0[0-9]|1[0-3]):[0-5][0-9]|14:00))`
	dateTimePattern = `([0-9]([0-9]([0-9][1-9]|[1-9]0)|[1-9]00)|[1-9]000)(-(0[1-9]|1[0-2])(-(0[1-9]|[1-2][0-9]|3[0-1])(T([01][0-9]|2[0-3]):[0-5][0-9]:([0-5][0-9]|60)(\.[0-9]+)?(Z|(\+|-)((0[0-9]|1[0-3]):[0-5][0-9]|14:00)))?)?)?`
)

// primitivePattern returns the pattern of a primitive type, and reports whether the text matches it.
func primitivePattern(text, kind string) (pattern string, ok bool) {
	switch kind {
	case "pointerId":
		_, ok = ParseID(text)
		return idPattern, ok
	case "id":
		return elementPattern, isElementID(text)
	case "code":
		return codePattern, isCode(text)
	case "uri", "url":
		return uriPattern, !strings.ContainsAny(text, " \t\r\n\v\f")
	case "base64Binary":
		return base64Pattern, isBase64(text)
	case "instant":
		return instantPattern, isInstant(text)
	case "dateTime":
		return dateTimePattern, isDateTime(text)
	}
	return stringPattern, text != ""
}

func isElementID(s string) bool {
	for i := range len(s) {
		if !isAlphanumeric(s[i]) && s[i] != '-' && s[i] != '.' {
			return false
		}
	}
	return s != "" && len(s) <= 64
}

// isCode reports whether s consists of words separated by single whitespace characters.
func isCode(s string) bool {
	const spaces = " \t\r\n\v\f"
	gap := true // a space may not come first, last or twice
	for i := range len(s) {
		space := strings.IndexByte(spaces, s[i]) >= 0
		if space && gap {
			return false
		}
		gap = space
	}
	return !gap
}

// isBase64 reports whether s consists of groups of four base64 characters, with optional whitespace between groups.
func isBase64(s string) bool {
	group, any := 0, false
	for i := range len(s) {
		c := s[i]
		switch {
		case isAlphanumeric(c) || c == '+' || c == '/' || c == '=':
			group, any = (group+1)%4, true
		case strings.IndexByte(" \t\r\n", c) >= 0 && group == 0:
		default:
			return false
		}
	}
	return any && group == 0
}

func isInstant(s string) bool {
	if len(s) < len("2006-01-02T15:04:05Z") || strings.IndexByte(s, ',') >= 0 {
		return false
	}
	if _, err := time.Parse("2006-01-02T15:04:05Z07:00", s); err != nil {
		const at = len("2006-01-02T15:04:") // FHIR allows leap seconds, but time.Parse does not
		return s[at:at+2] == "60" && isInstant(s[:at]+"59"+s[at+2:])
	}
	// Unlike FHIR, time.Parse accepts the year 0, one-digit hours and offsets over 14 hours.
	offset := strings.TrimLeft(s[len("2006-01-02T15:04:05"):], ".0123456789")
	return s[:4] != "0000" && s[len("2006-01-02T15")] == ':' && (offset == "Z" || offset[1:] <= "14:00")
}

func isDateTime(s string) bool {
	for _, layout := range [...]string{"2006", "2006-01", "2006-01-02"} {
		if len(s) == len(layout) {
			_, err := time.Parse(layout, s)
			return err == nil && s[:4] != "0000"
		}
	}
	return isInstant(s)
}
