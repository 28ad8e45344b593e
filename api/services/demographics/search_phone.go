package demographics

import (
	"strings"
	"unicode"
)

// phones returns the phone number as supplied and, if different, normalised. Documents have both forms, but those from
// earlier releases have only the first.
func (s Search) phones() []string {
	if number := normalisePhone(s.phone); number != "" && number != s.phone {
		return []string{s.phone, number}
	}
	return []string{s.phone}
}

// fewestDigits is the minimum length of a normalised phone number. Shorter ones are compared as written.
const fewestDigits = 6

// normalisePhone returns the digits to dial from the United Kingdom: 07700900123 for +44 (0)7700 900-123, or 0033... for a
// French number. It drops an extension or a second number, and returns "" if there are too few digits. It is
// idempotent.
func normalisePhone(written string) string {
	number, abroad := digitsOf(written)
	if abroad = abroad || strings.HasPrefix(number, "00"); abroad {
		number = strings.TrimLeft(number, "0")
	}
	// UK numbers start with 0, but a query string turns + into a space, and spreadsheets drop a leading 0.
	national, here := strings.CutPrefix(number, "44")
	switch {
	case here && (abroad || len(number) > nationalDigits):
		number = "0" + strings.TrimLeft(national, "0")
	case abroad:
		number = "00" + number
	case len(number) == nationalDigits && number[0] != '0':
		number = "0" + number
	}
	if len(number) < fewestDigits {
		return ""
	}
	return number
}

// nationalDigits is the usual length of a UK number after the leading 0.
const nationalDigits = 10

// digitsOf returns the digits of the first number in text, and whether a + precedes them.
func digitsOf(text string) (digits string, plus bool) {
	var b strings.Builder
	for _, r := range text {
		switch {
		case '0' <= r && r <= '9':
			b.WriteRune(r)
		case b.Len() == 0:
			plus = plus || r == '+'
		case !unicode.In(r, unicode.Z, unicode.Pd, unicode.Ps, unicode.Pe) && r != '.':
			return b.String(), plus
		}
	}
	return b.String(), plus
}
