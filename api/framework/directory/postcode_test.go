package directory

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"vertebra/api/framework/tabular/tabulartest"
)

func readAreas(file string) (areas []Area, err error) {
	format, err := FormatOf("Postcodes (2).csv")
	if err != nil {
		return nil, err
	}
	err = format.ReadFile(strings.NewReader(file), func(_ int64, row Row, fault error) error {
		if fault == nil {
			areas = append(areas, row.Area)
		}
		return fault
	})
	return areas, err
}

func TestPostcodesAsPeopleSaveThem(t *testing.T) {
	want := []Area{{"LS1 6", Position{53.8, -1.55}}, {"LS16", Position{53.85, -1.6}}, {"SW1A 1", Position{51.5, 0}}}
	got := tabulartest.Run(t, "LS1 6,53.80,-1.55\nLS16,53.85,-1.6\nSW1A 1,51.5,0\n", readAreas)
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	got, err := readAreas("ls1\u00a0 6;53,80;\u22121,55\n ls16 ;53,85;-1,6\nSW1A1;51,5;0,0\n")
	if !slices.Equal(got, want) {
		t.Errorf("with decimal commas: got %v, %v", got, err)
	}
}

func TestBadPostcodeRowsNameTheColumn(t *testing.T) {
	for row, want := range map[string]string{
		"LS1 6AE,53,-1": "postcode", ",0,0": "postcode", "postcode,latitude,longitude": "postcode", "LS1,53": "columns",
		"LS1,,-1": "latitude", "LS1,99.999999,0": "latitude", "LS1,NaN,0": "latitude", "LS1,53,Inf": "longitude",
		"LS1,53,1.5W": "longitude", "LS1,53,8,-1,5": "columns",
	} {
		if _, err := readAreas(row + "\n"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about the %s", row, err, want)
		}
	}
}

func TestAnODSFileMayHavePostcodesInItsName(t *testing.T) {
	if format, err := FormatOf("etr with postcodes.csv"); format.Name != "etr" {
		t.Error(format, err)
	}
}

// The server must accept every row that the command sends.
func FuzzPostcodes(f *testing.F) {
	f.Add("LS1 6,53.80,-1.55\nw1a1,1e1,-0\nHX1,nan,0\n")
	f.Fuzz(func(t *testing.T, file string) {
		areas, _ := readAreas(file)
		for _, area := range areas {
			var received Row
			sent, err := json.Marshal(Row{Area: area})
			if err != nil || json.Unmarshal(sent, &received) != nil || received.Validate() != nil || received.Area != area {
				t.Errorf("%v arrives as %v: %v", area, received.Area, err)
			}
		}
	})
}
