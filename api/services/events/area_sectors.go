package events

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Limits of one request that loads sectors. Together they keep its mutation under record.MaxMutationBytes.
const (
	// MaxSectors is the number of sectors in one request.
	MaxSectors = 64
	// maxSectorAreas is the number of different areas in one sector.
	maxSectorAreas = 100
)

// sectorPrefix begins the keys of sectors in the table of areas.
const sectorPrefix = "sector/"

// unitLength is the number of letters that follow the sector in a whole postcode.
const unitLength = 2

// Sector holds the areas of postcodes that differ only in their last two letters, such as LS1 6AE and LS1 6AF.
//
// A national postcode file has over two million postcodes in about twelve thousand sectors, and every node keeps the
// areas in memory, so a file is stored as one record per sector. The record still names each postcode: a postcode that
// the file did not list is never assumed to lie in the area of its neighbours.
type Sector struct {
	// Name is the outward code, a space and the sector's digit, such as "LS1 6".
	Name string `json:"name"`
	// Groups has one element for each area.
	Groups []UnitGroup `json:"groups"`
}

// UnitGroup lists the postcodes of a sector that lie in one area.
type UnitGroup struct {
	Area
	// Units is the last two letters of each postcode, concatenated, such as "AEAF".
	Units string `json:"units"`
}

// ErrInvalidSector is wrapped by the errors that describe a sector that cannot be stored.
var ErrInvalidSector = errors.New("invalid postcode sector")

// SplitPostcode splits a whole postcode, in any case and spacing, into its sector and its last two letters. It reports
// false for any other text, including the beginning of a postcode.
func SplitPostcode(text string) (sector, unit string, ok bool) {
	p := parsePostcode(text)
	if len(p.inward) != inwardLength || !isOutward(p.outward) || !isUnits(p.inward[1:]) || !digits(p.inward[:1]) {
		return "", "", false
	}
	return p.sector(), p.inward[1:], true
}

// sector returns the name of the sector of a whole postcode.
func (p postcode) sector() string { return p.outward + " " + p.inward[:1] }

func isOutward(s string) bool {
	return len(s) >= 2 && len(s) <= 4 && strings.IndexByte(letters, s[0]) >= 0 && strings.Trim(s, letters+figures) == ""
}

func isUnits(s string) bool { return len(s)%unitLength == 0 && strings.Trim(s, letters) == "" }

// Check returns an error if one of the area's codes is not a code that a subscription could name.
func (a Area) Check() error {
	for _, code := range []string{a.Authority, a.CCG, a.Country} {
		if code != "" && (!isCode(code) || code != strings.ToUpper(code)) {
			return errors.New("the code of an area must be at most 20 capital letters and digits")
		}
	}
	return nil
}

// unitAreas maps the postcodes of one sector to their areas.
type unitAreas struct {
	areas []Area
	// places has one element for each pair of letters: 0 if the postcode is not listed, or else 1 + its index in areas.
	places [len(letters) * len(letters)]uint16
}

func unitIndex(unit string) int { return int(unit[0]-'A')*len(letters) + int(unit[1]-'A') }

// add records the areas of more postcodes. A postcode that is already listed moves to its new area.
func (u *unitAreas) add(groups []UnitGroup) error {
	if len(groups) > maxSectorAreas {
		return fmt.Errorf("it lies in more than %d areas", maxSectorAreas)
	}
	for _, g := range groups {
		if err := g.Check(); err != nil {
			return err
		}
		if !isUnits(g.Units) {
			return errors.New("its units must be pairs of capital letters")
		}
		place := slices.Index(u.areas, g.Area)
		if place < 0 {
			place, u.areas = len(u.areas), append(u.areas, g.Area)
		}
		for i := 0; i < len(g.Units); i += unitLength {
			u.places[unitIndex(g.Units[i:])] = uint16(place + 1)
		}
	}
	return nil
}

// groups returns the stored form, which depends only on the mapping and not on the order in which it was built.
func (u *unitAreas) groups() []UnitGroup {
	var groups []UnitGroup
	for i, place := range u.places {
		if place == 0 {
			continue
		}
		area := u.areas[place-1]
		at := slices.IndexFunc(groups, func(g UnitGroup) bool { return g.Area == area })
		if at < 0 {
			at, groups = len(groups), append(groups, UnitGroup{Area: area})
		}
		groups[at].Units += string([]byte{letters[i/len(letters)], letters[i%len(letters)]})
	}
	return groups
}

// find returns the area of the postcode that ends with unit. A nil receiver lists no postcode.
func (u *unitAreas) find(unit string) (Area, bool) {
	if u == nil || len(unit) != unitLength || !isUnits(unit) || u.places[unitIndex(unit)] == 0 {
		return Area{}, false
	}
	return u.areas[u.places[unitIndex(unit)]-1], true
}

func decodeSector(body []byte) (*unitAreas, error) {
	var groups []UnitGroup
	units := &unitAreas{}
	if json.Unmarshal(body, &groups) != nil || units.add(groups) != nil {
		return nil, txn.ErrCorrupt
	}
	return units, nil
}

// LoadSectors adds the sectors' postcodes to the table of areas. Other stored postcodes keep their areas, and an
// unchanged sector is not written.
func LoadSectors(tx *txn.Tx, sectors []Sector) error {
	if len(sectors) > MaxSectors {
		return fmt.Errorf("%w: a request may have at most %d sectors", ErrInvalidSector, MaxSectors)
	}
	for i, s := range sectors {
		if name, _, ok := SplitPostcode(s.Name + "AA"); !ok || name != s.Name {
			return fmt.Errorf(`%w: a name must have the form "LS1 6"`, ErrInvalidSector)
		}
		if slices.ContainsFunc(sectors[:i], func(earlier Sector) bool { return earlier.Name == s.Name }) {
			return fmt.Errorf("%w: %s is listed twice", ErrInvalidSector, s.Name)
		}
		key := record.Key{Subject: AreasSubject, Table: record.Areas, Rest: sectorPrefix + s.Name}
		old, _, err := tx.Get(key)
		if err != nil {
			return err
		}
		body, err := mergeSector(old.Body, s)
		if err != nil {
			return err
		}
		if !bytes.Equal(body, old.Body) {
			tx.Put(record.Write{Key: key, Body: body})
		}
	}
	return nil
}

// mergeSector returns the stored record of a sector with the postcodes of s added.
func mergeSector(stored []byte, s Sector) (body []byte, err error) {
	units := &unitAreas{}
	if len(stored) > 0 {
		if units, err = decodeSector(stored); err != nil {
			return nil, err
		}
	}
	if err := units.add(s.Groups); err != nil {
		return nil, fmt.Errorf("%w %s: %w", ErrInvalidSector, s.Name, err)
	}
	groups := units.groups()
	if len(groups) > maxSectorAreas {
		return nil, fmt.Errorf("%w %s: it lies in more than %d areas", ErrInvalidSector, s.Name, maxSectorAreas)
	}
	return json.Marshal(groups)
}
