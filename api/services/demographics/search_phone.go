package demographics

import (
	"strings"
	"unicode"
)

// phones returns the phone number as it was asked for and, where that is another, as it is dialled. Search
// records have both, and those that earlier builds made the first alone.
func (s Search) phones() []string {
	if number := dialled(s.phone); number != "" && number != s.phone {
		return []string{s.phone, number}
	}
	return []string{s.phone}
}

// fewestDigits is how many digits a phone number has at least: shorter ones are compared as they are written.
const fewestDigits = 6

// dialled returns the digits that are dialled for a phone number in the United Kingdom, however they are grouped:
// 07700900123 for +44 (0)7700 900-123, and 0033 and so on for one in France. An extension, or another number
// behind it, is left out. Without enough digits it returns "". dialled(dialled(s)) == dialled(s).
func dialled(written string) string {
	number, abroad := digitsOf(written)
	if abroad = abroad || strings.HasPrefix(number, "00"); abroad {
		number = strings.TrimLeft(number, "0")
	}
	// Numbers here begin with 0. In the query of an address + is a blank, and spreadsheets take a 0 away.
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

// nationalDigits is how many digits nearly all numbers of the United Kingdom have behind the 0.
const nationalDigits = 10

// digitsOf returns the digits of the first number in a text, and whether a + stands before them.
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
