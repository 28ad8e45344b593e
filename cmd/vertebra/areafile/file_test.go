package areafile

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"vertebra/api/services/events"
)

// summary describes a file in one line.
func summary(f *File) string {
	var parts []string
	for _, s := range f.Sectors {
		for _, g := range s.Groups {
			parts = append(parts, fmt.Sprintf("%s[%s]=%v", s.Name, g.Units, g.Area))
		}
	}
	for _, e := range f.Entries {
		parts = append(parts, fmt.Sprintf("%s/%s=%v", e.Practice, e.Postcode, e.Area))
	}
	return strings.Join(parts, " ")
}

const clean = "postcode,authority,ccg,country\nLS1 6AE,E08000035,15F,E92000001\nLS1 6AF,E08000035,15F,E92000001\nLS16 5AA,E08000032,36J,E92000001\n"

func nhsDirectoryRow(padded, postcode, authority, ccg string) string {
	return fmt.Sprintf(`"%s","%s","198001","","4298","04337","E99999999","212","%s","E05011420","0","1","E92000001","Q32","E12000003","QDH","Y63","%s","x"`+"\r\n",
		padded, postcode, authority, ccg)
}

func TestEveryFormOfATableReadsAlike(t *testing.T) {
	const want = "LS1 6[AEAF]={E08000035 15F E92000001} LS16 5[AA]={E08000032 36J E92000001}"
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(clean, ",", "\t"))
	if err != nil {
		t.Fatal(err)
	}
	rows := func(header string) string { return header + clean[strings.Index(clean, "\n"):] }
	for name, text := range map[string]string{
		"clean":                 clean,
		"CR LF and a mark":      "\ufeff" + strings.ReplaceAll(clean, "\n", "\r\n"),
		"CR":                    strings.ReplaceAll(clean, "\n", "\r"),
		"semicolons":            "sep=;\n" + strings.ReplaceAll(clean, ",", ";"),
		"UTF-16 and tabs":       wide,
		"title and empty rows":  "Caf\xe9 list,,,\n,,,\n" + clean + ",,,\n\n3 rows,,,\n",
		"another order below":   clean + "ccg,country,authority,postcode\n36J,England,E08000032,LS16 5AA\n",
		"two files in one":      clean + clean,
		"lower case, no spaces": strings.ToLower(strings.ReplaceAll(clean, " ", "")),
		"a country's name":      strings.ReplaceAll(clean, "E92000001", " England "),
		"typed headings":        rows("Post Code,Local authority code,CCG code,Country"),
		"ONS headings":          rows("pcds,oslaua,sicbl,ctry"),
		"ONS headings by year":  rows("PCD7,LAD25CD,SICBL24CD,CTRY25CD"),
		"names beside codes":    strings.NewReplacer("postcode,authority", "authority,postcode,authority code", "\nLS", "\nLeeds,LS").Replace(clean),
		"NHS Postcode Directory": nhsDirectoryRow("LS1  6AE", "LS1 6AE", "E08000035", "15F") +
			nhsDirectoryRow("LS1  6AF", "LS1 6AF", "E08000035", "15F") + nhsDirectoryRow("LS16 5AA", "LS16 5AA", "E08000032", "36J"),
	} {
		f, err := Read(strings.NewReader(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := summary(f); got != want || f.Postcodes != 3 {
			t.Errorf("%s: %d postcodes: %s", name, f.Postcodes, got)
		}
	}
}

func TestDistrictsPracticesAndPlaceholders(t *testing.T) {
	f, err := Read(strings.NewReader("practice,postcode,authority,ccg\n" +
		"a81001,TS18 1HU,,16C\n,LS16,E08000035,N/A\n,LS1 6,E08000035,\n,JE2 3AB,L99999999,L99999999\n"))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := summary(f), "A81001/={ 16C } /LS1 6={E08000035  } /LS16={E08000035  }"; got != want || f.Skipped != 1 {
		t.Errorf("got %s with %d rows skipped, want %s with 1", got, f.Skipped, want)
	}
}

func TestErrorsNameTheCause(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "no header",
		"LS1 6AE,E08000035\n":                 "no header",
		"PK\x03\x04 and so on":                "ZIP archive",
		"postcode,authority\n":                "no row gives an area",
		"postcode,authority\nLS1 6AE,Leeds\n": `line 2: the local authority "LEEDS" is not a code`,
		"postcode,country\nLS1 6AE,France\n":  `line 2: the country "FRANCE"`,
		"postcode,ccg\nLS1 6A3,15F\n":         `line 2: "LS1 6A3" is not a postcode`,
		"postcode,ccg\n,15F\n":                `line 2: "" is not a postcode`,
		"postcode,lad23cd,lad25cd\n":          `line 1: the columns "lad23cd" and "lad25cd"`,
		clean + "ls16ae,E08000032,,\n":        "line 5: an earlier line puts LS1 6AE in another area",
		clean + "LS2 7AA,E080":                "line 5: the file seems to be cut off",
		clean + "LS2 7AA,,E08000035,15F,\n":   "line 5: it has more cells",
		"practice,ccg\nA1,15F\nA1,36J\n":      "line 3: an earlier line puts A1 in another area",
	} {
		if _, err := Read(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzAreaFile(f *testing.F) {
	f.Add(clean)
	f.Add(nhsDirectoryRow("LS1  6AE", "LS1 6AE", "E08000035", "15F"))
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Read(strings.NewReader(text))
		if err != nil {
			return
		}
		postcodes := 0
		for _, s := range file.Sectors {
			for _, g := range s.Groups {
				postcodes += len(g.Units) / 2
				if name, _, ok := events.SplitPostcode(s.Name + g.Units[:2]); !ok || name != s.Name || g.Check() != nil {
					t.Errorf("a node would reject sector %q with %+v", s.Name, g)
				}
			}
		}
		if postcodes != file.Postcodes {
			t.Errorf("the sectors have %d postcodes, but %d were counted", postcodes, file.Postcodes)
		}
	})
}
