package events

import (
	"encoding/json"
	"strings"
	"sync"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Area identifies the administrative areas of a postcode or practice.
type Area struct {
	// Authority is the code of the local authority, CCG that of the commissioning group.
	Authority string `json:"authority,omitempty"`
	CCG       string `json:"ccg,omitempty"`
	// Country is a code such as E92000001.
	Country string `json:"country,omitempty"`
}

// The ONS country codes.
const (
	england         = "E92000001"
	wales           = "W92000004"
	scotland        = "S92000003"
	northernIreland = "N92000002"
	channelIslands  = "L93000001"
	isleOfMan       = "M83000003"
)

// countryOf infers the country from a postcode's leading letters, or returns "". Postcodes near a border need areas
// that an operator has loaded.
func countryOf(p postcode) string {
	switch p.outward[:len(p.outward)-len(strings.TrimLeft(p.outward, letters))] {
	case "":
		return ""
	case "ZZ":
		// Other pseudo-postcodes stand for countries abroad, no fixed abode or an unknown address.
		switch p.outward + p.inward {
		case "ZZ993CZ":
			return england
		case "ZZ993GZ":
			return wales
		case "ZZ991WZ":
			return scotland
		case "ZZ992WZ":
			return northernIreland
		case "ZZ993HZ":
			return channelIslands
		case "ZZ993BZ":
			return isleOfMan
		}
		return ""
	case "CF", "LD", "LL", "NP", "SA":
		return wales
	case "AB", "DD", "DG", "EH", "FK", "G", "HS", "IV", "KA", "KW", "KY", "ML", "PA", "PH", "TD", "ZE":
		return scotland
	case "BT":
		return northernIreland
	case "GY", "JE":
		return channelIslands
	case "IM":
		return isleOfMan
	case "BF", "GX", "AI", "ASCN", "BBND", "BIQQ", "FIQQ", "PCRN", "SIQQ", "STHL", "TDCU", "TKCA": // forces, overseas territories
		return ""
	}
	return england
}

// postcode is a full or partial postcode, split into parts such as E1 and 7AA. The inward part of a full postcode is
// its last three characters, so E17AA is in E1 and not in E17.
type postcode struct{ outward, inward string }

const inwardLength = 3 // a digit and two letters

func parsePostcode(text string) postcode {
	parts := strings.Fields(strings.ToUpper(text))
	plain := strings.Join(parts, "")
	if cut := len(plain) - inwardLength; cut >= 2 && strings.IndexByte(figures, plain[cut]) >= 0 && strings.Trim(plain[cut+1:], letters) == "" {
		return postcode{plain[:cut], plain[cut:]}
	}
	if len(parts) == 2 {
		return postcode{parts[0], parts[1]}
	}
	return postcode{outward: plain}
}

// key returns the postcode's key in the table. It omits the space, unless a sector such as E1 7 would then look like
// the district E17.
func (p postcode) key() string {
	if len(p.inward) == 1 && len(strings.TrimLeft(p.outward, letters)) == 1 {
		return p.outward + " " + p.inward
	}
	return p.outward + p.inward
}

// starts yields the keys of the areas that contain a postcode, smallest first: itself, its sector, its district, the
// enclosing district (EC1 for EC1A) and its letters.
func (p postcode) starts(yield func(key string) bool) {
	for ; p.inward != ""; p.inward = p.inward[:len(p.inward)-1] {
		if !yield(p.key()) {
			return
		}
	}
	district := strings.TrimRight(p.outward, letters)
	for _, key := range []string{p.outward, district, strings.TrimRight(district, figures)} {
		if key != "" && !yield(key) {
			return
		}
	}
}

const (
	letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	figures = "0123456789"
)

// Areas maps postcodes and practices to their areas. It mirrors the control group's table, which operators fill, and
// is safe for concurrent use.
type Areas struct {
	mu sync.RWMutex
	// of holds the areas that were set one at a time, and sectors those that were loaded from a postcode file.
	of      map[string]Area
	sectors map[string]*unitAreas
}

// NewAreas returns an empty table.
func NewAreas() *Areas { return &Areas{of: map[string]Area{}, sectors: map[string]*unitAreas{}} }

// Reset empties the table.
func (a *Areas) Reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.of)
	clear(a.sectors)
}

// Put applies a write to the table. A nil body deletes the record.
func (a *Areas) Put(key record.Key, body []byte) {
	if name, ok := strings.CutPrefix(key.Rest, sectorPrefix); ok {
		units, _ := decodeSector(body) // nil if the record is deleted or corrupt
		a.mu.Lock()
		defer a.mu.Unlock()
		a.sectors[name] = units
		return
	}
	var area Area
	err := json.Unmarshal(body, &area)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.of, key.Rest)
	if err == nil {
		a.of[key.Rest] = area
	}
}

// practicePrefix starts the keys of practices.
const practicePrefix = "practice/"

// AreasSubject is the subject of all area records.
const AreasSubject = record.ControlPrefix + "areas"

var areaTable = txn.Table[Area]{ID: record.Areas}

// areaKey returns the key of the entry of a practice or, if that is empty, of a full or partial postcode.
func areaKey(postcode, practice string) record.Key {
	if practice != "" {
		return areaTable.Key(AreasSubject, practicePrefix+strings.ToUpper(practice))
	}
	return areaTable.Key(AreasSubject, parsePostcode(postcode).key())
}

// StoredArea returns the area that [SetArea] would replace: the one that it has set, or else the one that a loaded file
// gives the postcode. It is zero if there is neither.
func StoredArea(r record.Reader, postcode, practice string) (Area, error) {
	area, version, err := areaTable.Get(r, areaKey(postcode, practice))
	if err != nil {
		return Area{}, err
	}
	sector, unit, isWhole := SplitPostcode(postcode)
	if version != 0 || !isWhole {
		return area, nil
	}
	loaded, found, err := r.Get(areaTable.Key(AreasSubject, sectorPrefix+sector))
	if err != nil {
		return Area{}, err
	}
	if !found {
		return Area{}, nil
	}
	units, err := decodeSector(loaded.Body)
	if err != nil {
		return Area{}, err
	}
	area, _ = units.find(unit)
	return area, nil
}

// SetArea sets the area of a practice or, if that is empty, of a full or partial postcode. A zero area deletes it.
func SetArea(tx *txn.Tx, postcode, practice string, area Area) error {
	key := areaKey(postcode, practice)
	if area == (Area{}) {
		tx.Delete(key)
	} else {
		areaTable.Put(tx, key, area)
	}
	return nil
}

// OfPostcode returns the area of a postcode. The most specific entry wins: the postcode set on its own, the postcode
// in a loaded file, and then its sector, its district and its letters.
func (a *Areas) OfPostcode(text string) Area {
	p := parsePostcode(text)
	a.mu.RLock()
	defer a.mu.RUnlock()
	for key := range p.starts {
		area, ok := a.of[key]
		if !ok && len(p.inward) == inwardLength {
			area, ok = a.sectors[p.sector()].find(p.inward[1:])
		}
		if ok {
			if area.Country == "" {
				area.Country = countryOf(p)
			}
			return area
		}
	}
	return Area{Country: countryOf(p)}
}

// ofPractice returns the commissioning group of a practice.
func (a *Areas) ofPractice(practice string) string {
	a.mu.RLock()
	defer a.mu.RUnlock()
	return a.of[practicePrefix+practice].CCG
}
