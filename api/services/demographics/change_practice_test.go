package demographics

import (
	"testing"
	"time"

	"vertebra/api/fhir"
)

func TestCheckHomeAddress(t *testing.T) {
	for address, want := range map[string]string{ // the lines as they are stored, or "" for a rejection
		`{"line":["4 Wharf Lane","Leeds"],"postalCode":"LS7 4QT"}`: `["4 Wharf Lane","Leeds"]`,
		`{"line":["","4 Wharf Lane","","Leeds",""],"use":"home"}`:  `["4 Wharf Lane","Leeds"]`,
		`{"line":["4 Wharf Lane","","Leeds"]}`:                     `["4 Wharf Lane","Leeds"]`,
		`{"line":["4 Wharf Lane","Leeds",""]}`:                     "",
		`{"line":["","","Leeds"]}`:                                 "",
		`{"line":["4 Wharf Lane"]}`:                                "",
		`{"line":["4 Wharf Lane","","",""]}`:                       "",
		`{"line":["1","2","3","4","5","6"]}`:                       "",
		`{"line":["4 Wharf Lane","Leeds"],"use":"temp"}`:           "",
		`{"line":["4 Wharf Lane","Leeds"],"colour":"red"}`:         "",
		`{"line":"4 Wharf Lane"}`:                                  "",
		`{}`:                                                       "",
	} {
		sent, err := fhir.ParseJSON([]byte(address))
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		if checked, err := CheckHomeAddress(sent, time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC)); err == nil {
			got = string(checked.Get("line").JSON())
		}
		if got != want {
			t.Errorf("%s: %q, want %q", address, got, want)
		}
	}
}
