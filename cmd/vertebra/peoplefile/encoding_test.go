package peoplefile

import (
	"errors"
	"strings"
	"testing"
)

// A Windows-1252 table is rejected as a whole, even if its first accent comes late.
func TestEncoding(t *testing.T) {
	const header, plain = "NHS number,Surname,DOB\n", "9990000018,Hart,1980-05-06\n"
	late := strings.Repeat(plain, sampleBytes/len(plain)+1)
	for name, c := range map[string]struct {
		table        string
		begun, whole bool
	}{
		"UTF-8":                    {"9990000018,Renée,1980-05-06\n", true, true},
		"Windows-1252":             {"9990000018,Ren\xe9e,1980-05-06\n", false, false},
		"a late accent":            {late + "9990000018,O\x92Hara,1980-05-06\n", true, false},
		"a late letter in UTF-8":   {late + strings.Repeat("9990000018,Renée,1980-05-06\n", 3), true, true},
		"UTF-8 with a damaged row": {"9990000018,Renée,1980-05-06\n9990000018,Ren\xe9e,1980-05-06\n", false, false},
		"a byte that is no letter": {"9990000018,Hart\x81,1980-05-06\n", false, false},
	} {
		f, err := Open(strings.NewReader(header+plain+c.table), Options{})
		if (err == nil) != c.begun {
			t.Errorf("%s: opened: %v", name, err)
		}
		if err == nil {
			err = f.CheckEncoding(strings.NewReader(header + plain + c.table))
		}
		if (err == nil) != c.whole || err != nil && (!errors.As(err, new(*KindError)) || !strings.Contains(err.Error(), "--encoding windows-1252")) {
			t.Errorf("%s: %v", name, err)
		}
	}
	const mixed = header + plain + "9990000018,Ren\xe9e,1980-05-06\n9990000026,Ren\u00e9e,1980-05-06\n"
	_, err := Open(strings.NewReader(mixed), Options{Encoding: "utf-8"})
	if err == nil || !strings.Contains(err.Error(), "line 3 is not in UTF-8") {
		t.Errorf("the decoder of UTF-8 hides damage: %v", err)
	}
}
