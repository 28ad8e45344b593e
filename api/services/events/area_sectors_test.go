package events_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/lab/property"
	"vertebra/storage/record"
)

func sectorOf(name, units string, area events.Area) events.Sector {
	return events.Sector{Name: name, Groups: []events.UnitGroup{{Area: area, Units: units}}}
}

func loadSectors(t *testing.T, s *shelf, sectors ...events.Sector) (writes int) {
	t.Helper()
	m, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.LoadSectors(tx, sectors) })
	if err != nil {
		t.Fatal(err)
	}
	if len(m.Writes) > 0 {
		s.apply(t, m)
	}
	return len(m.Writes)
}

// Every postcode lies in the area of the last load that listed it, and in no area if no load did.
func TestLoadedSectorsMatchAMap(t *testing.T) {
	var postcodes []string
	for _, sector := range []string{"E1 7", "E17 7", "LS1 6", "LS16 5"} {
		for _, unit := range []string{"AA", "AB", "BA", "ZZ"} {
			postcodes = append(postcodes, sector+unit)
		}
	}
	property.Check(t, func(r *rapid.T) {
		s, model := newShelf(), map[string]string{}
		for range rapid.IntRange(1, 12).Draw(r, "loads") {
			postcode := rapid.SampledFrom(postcodes).Draw(r, "postcode")
			model[postcode] = rapid.SampledFrom([]string{"A1", "B2", "C3"}).Draw(r, "authority")
			name, unit, _ := events.SplitPostcode(postcode)
			sector := sectorOf(name, unit, events.Area{Authority: model[postcode]})
			loadSectors(t, s, sector)
			if loadSectors(t, s, sector) > 0 {
				r.Fatal("loading a sector again changed it")
			}
		}
		for _, postcode := range postcodes {
			typed := strings.ToLower(strings.ReplaceAll(postcode, " ", ""))
			if got := s.book.Areas.OfPostcode(typed).Authority; got != model[postcode] {
				r.Fatalf("%s lies in %q, want %q", postcode, got, model[postcode])
			}
		}
	})
}

func TestSinglePostcodesOverrideAFileAndDistrictsFillItsGaps(t *testing.T) {
	s := newShelf()
	for postcode, authority := range map[string]string{"LS1 6AF": "SINGLE", "LS1": "DISTRICT"} {
		m, err := txn.Run(s, "", func(tx *txn.Tx) error { return events.SetArea(tx, postcode, "", events.Area{Authority: authority}) })
		if err != nil {
			t.Fatal(err)
		}
		s.apply(t, m)
	}
	loadSectors(t, s, sectorOf("LS1 6", "AEAF", events.Area{Authority: "FILE"}))
	for postcode, want := range map[string]string{"LS1 6AE": "FILE", "LS1 6AF": "SINGLE", "LS1 6AG": "DISTRICT", "LS1 6": "DISTRICT"} {
		if got := s.book.Areas.OfPostcode(postcode); got.Authority != want || got.Country != "E92000001" {
			t.Errorf("%s lies in %+v, want %s in England", postcode, got, want)
		}
	}
}

// crowdedSector returns a sector whose postcodes lie in the given number of areas, with the longest codes allowed.
func crowdedSector(name string, areas int) events.Sector {
	sector := events.Sector{Name: name}
	for i := range 26 * 26 {
		if i < areas {
			code := fmt.Sprintf("%020d", i)
			sector.Groups = append(sector.Groups, events.UnitGroup{Area: events.Area{Authority: code, CCG: code, Country: code}})
		}
		sector.Groups[i%areas].Units += string([]byte{byte('A' + i/26), byte('A' + i%26)})
	}
	return sector
}

func TestInvalidSectorsAreRejected(t *testing.T) {
	leeds := events.Area{Authority: "E08000035"}
	for name, sectors := range map[string][]events.Sector{
		"a district":       {sectorOf("LS16", "AA", leeds)},
		"lower case":       {sectorOf("ls1 6", "AA", leeds)},
		"half a unit":      {sectorOf("LS1 6", "AAB", leeds)},
		"digits in a unit": {sectorOf("LS1 6", "AA11AB", leeds)},
		"a name as a code": {sectorOf("LS1 6", "AA", events.Area{Authority: "Leeds City"})},
		"a sector twice":   {sectorOf("LS1 6", "AA", leeds), sectorOf("LS1 6", "AB", leeds)},
		"too many areas":   {crowdedSector("LS1 6", 101)},
		"too many sectors": slices.Repeat([]events.Sector{{}}, events.MaxSectors+1),
	} {
		if _, err := txn.Run(newShelf(), "", func(tx *txn.Tx) error { return events.LoadSectors(tx, sectors) }); !errors.Is(err, events.ErrInvalidSector) {
			t.Errorf("%s: got %v, want ErrInvalidSector", name, err)
		}
	}
}

func TestTheLargestRequestFitsOneMutation(t *testing.T) {
	var sectors []events.Sector
	for i := range events.MaxSectors {
		sectors = append(sectors, crowdedSector(fmt.Sprintf("LS%d 1", i+1), 100))
	}
	m, err := txn.Run(newShelf(), "", func(tx *txn.Tx) error { return events.LoadSectors(tx, sectors) })
	if err != nil {
		t.Fatal(err)
	}
	const keyAllowance = 200
	size := 0
	for _, w := range m.Writes {
		size += len(w.Body) + keyAllowance
	}
	if len(m.Writes) != events.MaxSectors || size > record.MaxMutationBytes {
		t.Errorf("%d writes of %d bytes", len(m.Writes), size)
	}
}
