package tabular

import (
	"strings"
	"testing"

	"vertebra/api/fhir"
)

func TestCells(t *testing.T) {
	t.Parallel()
	number := func(cell string) (string, error) { n, err := NHSNumber(cell); return string(n), err }
	date := func(cell string) (string, error) { return Date(cell, "") }
	postcode := func(cell string) (string, error) { return Postcode(cell), nil }
	for _, c := range []struct {
		parse func(string) (string, error)
		want  string
		err   error
		cells string
	}{
		{number, "9990000018", nil, `999 000 0018|'9990000018|="9990000018"|9990000018.0|9,990,000,018|9.990000018E+09|９990000018`},
		{number, "", ErrRounded, "9.99E+09|9,99000002E+09"},
		{number, "", errNumber, "9990000019|9990000018.5|999000001"},
		{Phone, "07700900456", nil, "07700900456|7700900456|7700900456.0|7700900456,00|'07700900456|7.700900456E+09"},
		{Phone, "0169773456", nil, "169773456.0"},
		{Phone, "0113.496.0000", nil, "0113.496.0000"},
		{Phone, "", ErrRounded, "4.47701E+11"},
		{date, "1975-04-23", nil, "19750423.0|23-Apr-1975|April 23, 1975|27507|1975/4/23 00:00|\u200b1975-04-23"},
		{date, "", ErrOrder, "3/4/1975"},
		{date, "", errTwoDigits, "230475|23/04/75"},
		{postcode, "LS1 6AE", nil, "ls16ae| LS1  6AE|LS1\u00a06AE"},
		{Text, "Siân", nil, " Siân\x00|\ufeffSiân"},
		{Text, "", errLostLetter, "Si\ufffdn"},
		{Text, "", errSheet, "#REF!"},
	} {
		for cell := range strings.SplitSeq(c.cells, "|") {
			if got, err := c.parse(cell); got != c.want || err != c.err {
				t.Errorf("%q: %q, %v; want %q, %v", cell, got, err, c.want, c.err)
			}
		}
	}
}

// checkCell checks that each parser either rejects a cell or returns a valid value.
func checkCell(t *testing.T, cell string) {
	if number, err := NHSNumber(cell); err == nil {
		if _, ok := fhir.ParseNumber(string(number)); !ok {
			t.Errorf("%q is the number %q", cell, number)
		}
	}
	if date, err := Date(cell, DayFirst); err == nil {
		if _, ok := fhir.ParseDay(date); !ok {
			t.Errorf("%q is the date %q", cell, date)
		}
	}
	if phone, err := Phone(cell); err != nil && phone != "" {
		t.Errorf("%q is the phone number %q, %v", cell, phone, err)
	}
	if text, _ := Text(cell); strings.ContainsAny(text, "\ufffd\x00") {
		t.Errorf("%q is the text %q", cell, text)
	}
}
