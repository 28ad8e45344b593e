package directory

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding"

	"vertebra/api/fhir/calendar/calendartest"
	"vertebra/api/framework/tabular/tabulartest"
	"vertebra/api/framework/textlines"
	"vertebra/storage/record"
)

func readAreas(file string) (areas []Area, err error) {
	format, err := FormatOf("Postcodes (2).csv")
	if err != nil {
		return nil, err
	}
	text := textlines.Decode(strings.NewReader(file), encoding.Nop)
	err = format.ReadFile(text, func(_ int64, row Row, fault error) error {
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
		"LS1 6AE,53,-1": "postcode", ",0,0": "postcode", "LS1,53": "columns",
		"LS1,,-1": "latitude", "LS1,99.999999,0": "latitude", "LS1,NaN,0": "latitude", "LS1,53,Inf": "longitude",
		"LS1,53,1.5W": "longitude", "LS1,53,8,-1,5": "columns",
	} {
		if _, err := readAreas(row + "\n"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about the %s", row, err, want)
		}
	}
}

func TestAHeaderDecidesTheOrderOfColumns(t *testing.T) {
	want := []Area{{"LS1 6", Position{53.8, -1.55}}, {"LS7", Position{53.82, -1.5}}}
	for _, file := range []string{
		"Postcode,Latitude,Longitude\nLS1 6,53.8,-1.55\nLS7,53.82,-1.5\n",
		"Postcode,Longitude,Latitude\nLS1 6,-1.55,53.8\nLS7,-1.5,53.82\n",
		"lat,POST CODE,lng\n53.8,LS1 6,-1.55\n53.82,LS7,-1.5\n",
		"Long (deg),centroid_lat,Name\n-1.55,53.8,LS1 6\n-1.5,53.82,LS7\n",
		"id,District,Longitude,Postcode,Latitude,Town\n1,Leeds,-1.55,LS1 6,53.8,Leeds\n2,Leeds,-1.5,LS7,53.82,Leeds\n",
		"LS1 6,53.8,-1.55\nlon,lat,outcode\n-1.5,53.82,LS7\n",
	} {
		if got := tabulartest.Run(t, file, readAreas); !slices.Equal(got, want) {
			t.Errorf("%q: got %v", file, got)
		}
	}
}

func TestAnUnknownHeaderRejectsTheFile(t *testing.T) {
	format, _ := FormatOf("postcodes")
	for before, want := range map[string]string{
		"Postcode,X,Y":                       "line 1: the header has no column named latitude",
		"Cod post,Hydred,Lledred":            "line 1: the header has no column named postcode",
		"Postcode,Longitude (west),Latitude": "no column named longitude",
		"Postcode,Lat,Latitude,Long":         "two columns for the latitude",
		"LS1,53,-1\nPostcode,East,North":     "line 2",
		"Postcode,X,Y\nLeeds,,":              "line 1",
		"Centres of districts,,":             "",
		"Leeds,York,Hull\nPostcode,Lat,Long": "",
		"LS1,53,-1\nunknown,unknown,unknown": "",
		"Postcode,Lat,Long\n#N/A,#N/A,#N/A":  "",
	} {
		var last Area
		file := before + "\nLS7,53.82,-1.5\nSource,Postcode,Office\n"
		err := format.ReadFile(strings.NewReader(file), func(_ int64, row Row, fault error) error {
			if fault == nil {
				last = row.Area
			}
			return nil
		})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) ||
			(last == Area{"LS7", Position{53.82, -1.5}}) != (want == "") {
			t.Errorf("%q: got %v and %v, want the error %q", before, last, err, want)
		}
	}
}

// storedArea is a directory in which every area has the same record.
type storedArea struct {
	record.Reader
	body string
}

func (s storedArea) Get(key record.Key) (record.Record, bool, error) {
	return record.Record{Key: key, Version: 1, Body: []byte(s.body)}, true, nil
}

func TestLocateCorrectsSwappedCoordinates(t *testing.T) {
	for body, want := range map[string]Position{
		`{"latitude":53.8,"longitude":-1.55}`:  {53.8, -1.55},
		`{"latitude":-1.55,"longitude":53.8}`:  {53.8, -1.55},
		`{"latitude":1.75,"longitude":52.48}`:  {52.48, 1.75},
		`{"latitude":-51.7,"longitude":-57.9}`: {-51.7, -57.9},
	} {
		view := func(_ context.Context, _ record.Subject, read func(record.Reader) error) error {
			return read(storedArea{body: body})
		}
		if got, found, err := Locate(t.Context(), view, "LS1 6AE"); got != want || !found || err != nil {
			t.Errorf("%s: got %v, %v, %v", body, got, found, err)
		}
	}
}

func TestOrganisationsCloseAtBritishMidnight(t *testing.T) {
	for _, c := range calendartest.Midnights() {
		d := Details{Closed: c.Yesterday}
		if d.Inactive(c.Before) || !d.Inactive(c.At) {
			t.Errorf("an organisation whose last day is %s does not close at %v", d.Closed, c.At)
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
	f.Add("Title\nlong,lat\nid,lat,outcode,long\n1,53,LS1\n2,53,LS2,-1\n")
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
