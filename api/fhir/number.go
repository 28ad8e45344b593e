package fhir

import (
	"strings"
	"unicode"
)

// Number is a valid NHS number: ten digits of which the last is the modulus-11
// check digit of the others. Make one with ParseNumber or NumberFor.
type Number string

// ParseNumber returns s as an NHS number. It returns false unless s is ten digits with a correct check digit.
//
// The NHS Data Dictionary defines the check digit: multiply digit i, for i from 1 to 9, by 11-i, and subtract the sum
// modulo 11 from 11. A result of 11 becomes 0, and a result of 10 makes the number invalid.
func ParseNumber(s string) (Number, bool) {
	if len(s) != 10 {
		return "", false
	}
	for i := range 10 {
		if s[i] < '0' || s[i] > '9' {
			return "", false
		}
	}
	check, ok := checkDigit(s[:9])
	if !ok || s[9] != check {
		return "", false
	}
	return Number(s), true
}

// NumberFor returns the NHS number with the given nine leading digits. It returns false for the one prefix in eleven
// that has no valid check digit.
func NumberFor(nine string) (n Number, ok bool) {
	if len(nine) != 9 {
		return "", false
	}
	for i := range 9 {
		if nine[i] < '0' || nine[i] > '9' {
			return "", false
		}
	}
	check, ok := checkDigit(nine)
	if !ok {
		return "", false
	}
	return Number(nine + string(check)), true
}

func checkDigit(nine string) (byte, bool) {
	sum := 0
	for i := range 9 {
		sum += int(nine[i]-'0') * (10 - i)
	}
	check := (11 - sum%11) % 11
	return byte('0' + check), check != 10
}

// ReadNumber is like ParseNumber, but ignores spaces and dashes, as in the printed form 900 000 0009.
func ReadNumber(s string) (Number, bool) {
	if len(s) == 10 {
		return ParseNumber(s)
	}
	return ParseNumber(strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.Is(unicode.Pd, r) {
			return -1
		}
		return r
	}, s))
}
