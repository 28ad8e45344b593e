package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"vertebra/api/framework/people"
	"vertebra/api/framework/tabular"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// MaxAreas limits the postcode areas of the directory. The United Kingdom has about 15,000 districts and sectors.
const MaxAreas = 20_000

// Position is a point on the Earth, in degrees.
type Position struct {
	Latitude  float64 `json:"latitude"`
	Longitude float64 `json:"longitude"`
}

// Validate returns an error that names the coordinate that is out of range, or nil.
func (p Position) Validate() error {
	switch {
	case math.IsNaN(p.Latitude) || math.Abs(p.Latitude) > 90:
		return errors.New("the latitude must be a number from -90 to 90")
	case math.IsNaN(p.Longitude) || math.Abs(p.Longitude) > 180:
		return errors.New("the longitude must be a number from -180 to 180")
	}
	return nil
}

// Area is a postcode district such as "LS1", or a sector such as "LS1 6", with the position of its centre.
type Area struct {
	Code string `json:"code"`
	Position
}

var (
	// areaPattern captures a district and an optional sector. Without a space, LS16 is a district.
	areaPattern = regexp.MustCompile(`^([A-Z]{1,2}[0-9][A-Z0-9]?) ?([0-9])?$`)
	// postcodePattern captures the same from a whole postcode without spaces.
	postcodePattern = regexp.MustCompile(`^([A-Z]{1,2}[0-9][A-Z0-9]?)([0-9])[A-Z]{2}$`)
)

func cleanCode(text string) string { return strings.ToUpper(tabular.OneLine(tabular.Code(text))) }

// areaCode returns the normal form of a district or sector, or "" for any other text.
func areaCode(text string) string {
	if m := areaPattern.FindStringSubmatch(cleanCode(text)); m != nil {
		return strings.TrimSpace(m[1] + " " + m[2])
	}
	return ""
}

// parseArea converts the three cells of a row. It leaves invalid values for validate to reject.
func parseArea(cells []string) Area {
	return Area{cmp.Or(areaCode(cells[0]), tabular.OneLine(cells[0])), Position{degrees(cells[1]), degrees(cells[2])}}
}

// degrees parses a coordinate, which may have a decimal comma or a typographic minus. It returns NaN for other text.
func degrees(cell string) float64 {
	text := strings.ReplaceAll(strings.ReplaceAll(tabular.Code(cell), ",", "."), "\u2212", "-")
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return math.NaN()
	}
	return n
}

func (a Area) validate() error {
	if a.Code == "" || areaCode(a.Code) != a.Code {
		return fmt.Errorf("the postcode %.40q is not a district such as LS1 or a sector such as LS1 6", a.Code)
	}
	return a.Validate()
}

// AreaKey returns the key of an area's Position.
func AreaKey(code string) record.Key {
	return record.Key{Subject: Subject, Table: record.DirectoryPostcodes, Rest: code}
}

// Locate returns the position of a postcode's sector, or else of its district. The postcode may have any case and
// spacing, and may also be just a sector or district.
func Locate(ctx context.Context, view people.ViewFunc, postcode string) (p Position, found bool, err error) {
	code := areaCode(postcode)
	if m := postcodePattern.FindStringSubmatch(strings.ReplaceAll(cleanCode(postcode), " ", "")); m != nil {
		code = m[1] + " " + m[2]
	}
	if code == "" {
		return p, false, nil
	}
	var version uint64
	err = view(ctx, Subject, func(r record.Reader) (err error) {
		p, version, err = txn.Table[Position]{}.Get(r, AreaKey(code))
		if district, _, isSector := strings.Cut(code, " "); err == nil && version == 0 && isSector {
			p, version, err = txn.Table[Position]{}.Get(r, AreaKey(district))
		}
		return err
	})
	return p.unswapped(), version != 0, err
}

// unswapped corrects a position that was loaded with the longitude first. All postcodes are in the British Isles, and
// swapping their coordinates puts them in the Indian Ocean, so the mistake is unambiguous.
func (p Position) unswapped() Position {
	if 49 <= p.Longitude && p.Longitude <= 62 && -14 <= p.Latitude && p.Latitude <= 3 {
		return Position{Latitude: p.Longitude, Longitude: p.Latitude}
	}
	return p
}
