package areafile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/runes"
	"golang.org/x/text/transform"

	"vertebra/api/framework/tabular"
	"vertebra/api/server/delivery"
	"vertebra/api/services/events"
	"vertebra/cmd/vertebra/textfile"
)

// Limits of a file. The United Kingdom has about 12,000 postcode sectors, 3,000 districts and 15,000 practices.
const (
	maxSectors   = 50_000
	maxEntries   = 50_000
	maxAreas     = 1<<16 - 1
	maxTitleRows = 20
)

// File is the content of a table of areas.
type File struct {
	// Sectors holds the whole postcodes, sorted by sector.
	Sectors []events.Sector
	// Entries holds the practices and the beginnings of postcodes, sorted. Each is set with a request of its own.
	Entries []delivery.Request
	// Postcodes is the number of postcodes in Sectors.
	Postcodes int
	// Skipped is the number of rows that give no area, such as a footer or a postcode that has no location.
	Skipped int
}

// entryKey identifies a practice, or else the beginning of a postcode.
type entryKey struct{ practice, postcode string }

// builder collects the rows of a file. It keeps two bytes for each postcode, because a file may list millions.
type builder struct {
	rows    *tabular.Reader
	columns columns
	shape   *tabular.Shape
	file    File
	// areas lists the distinct areas, and places maps each to 1 + its index.
	areas   []events.Area
	places  map[events.Area]uint16
	sectors map[string]*[26 * 26]uint16
	entries map[entryKey]events.Area
}

// Read reads a whole table. If a row is malformed or contradicts an earlier one, Read returns an error that names the
// line, so that the caller loads either all of a file or nothing.
func Read(r io.Reader) (*File, error) {
	rows, err := open(r)
	if err != nil {
		return nil, err
	}
	b := &builder{
		rows: rows, places: map[events.Area]uint16{}, sectors: map[string]*[26 * 26]uint16{}, entries: map[entryKey]events.Area{},
	}
	for titles := 0; ; {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) || titles > maxTitleRows {
			return b.finish()
		}
		if err != nil {
			return nil, err
		}
		if b.columns == (columns{}) {
			titles++
			err = b.findColumns(row)
		} else {
			err = b.add(row)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", row.Line, err)
		}
	}
}

// open returns a reader of the table's rows. Codes and postcodes are ASCII, so bytes that are not UTF-8 can only be in
// columns that are ignored; they are replaced instead of rejected.
func open(r io.Reader) (*tabular.Reader, error) {
	in := bufio.NewReader(transform.NewReader(textfile.NewReader(r), runes.ReplaceIllFormed()))
	if err := textfile.CheckTableStart(in); err != nil {
		return nil, err
	}
	return tabular.NewReader(in), nil
}

var errNoHeader = errors.New(`no header was found: the table needs a column "postcode" or "practice", ` +
	`and at least one of "authority", "ccg" and "country"`)

// findColumns sets b.columns if the row is a header or the first row of the NHS Postcode Directory.
func (b *builder) findColumns(row tabular.Row) error {
	b.shape = tabular.NewShape(len(row.Cells), b.rows.Sample())
	if isNHSDirectoryRow(row.Cells) {
		b.columns = nhsDirectory()
		return b.add(row)
	}
	found, err := readHeader(row.Cells)
	b.columns = found
	return err
}

var (
	codePattern = regexp.MustCompile(`^[A-Z0-9]{1,20}$`)
	// startPattern matches the letters of a postcode, a district, or a sector with its space.
	startPattern = regexp.MustCompile(`^[A-Z]{1,2}([0-9][A-Z0-9]?( [0-9])?)?$`)
)

func (b *builder) add(row tabular.Row) error {
	area, err := b.areaOf(row.Cells)
	if err != nil {
		if again, _ := readHeader(row.Cells); again != (columns{}) { // files that were concatenated
			return b.findColumns(row)
		}
	}
	if err == nil && area == (events.Area{}) && row.IsRemark() {
		b.file.Skipped++
		return nil
	}
	if err := cmp.Or(b.shape.Check(row), err); err != nil {
		return err
	}
	if area == (events.Area{}) {
		b.file.Skipped++
		return nil
	}
	// The postcode in a list of practices is the practice's address, which need not be in the row's area.
	if practice := b.columns.cell(row.Cells, practiceField); practice != "" {
		if !isCode(practice) {
			return fmt.Errorf("the practice %.40q is not a code such as A81001", practice)
		}
		return b.addEntry(entryKey{practice: practice}, area)
	}
	postcode := strings.Join(strings.Fields(b.columns.cell(row.Cells, postcodeField)), " ")
	if sector, unit, ok := events.SplitPostcode(postcode); ok {
		return b.addPostcode(sector, unit, area)
	}
	if !startPattern.MatchString(postcode) {
		return fmt.Errorf("%.40q is not a postcode or the beginning of one", postcode)
	}
	return b.addEntry(entryKey{postcode: postcode}, area)
}

// isCode distinguishes a code from a name: every code of an organisation or an area has a digit.
func isCode(text string) bool {
	return codePattern.MatchString(text) && strings.ContainsAny(text, "0123456789")
}

func (b *builder) areaOf(cells []string) (area events.Area, err error) {
	if area.Authority, err = b.code(cells, authorityField); err != nil {
		return area, err
	}
	if area.CCG, err = b.code(cells, ccgField); err != nil {
		return area, err
	}
	country := b.columns.cell(cells, countryField)
	if area.Country = countryCode(country); area.Country == "" && country != "" {
		return area, fmt.Errorf("the country %.40q is not a name such as England or a code such as E92000001", country)
	}
	return area, nil
}

func (b *builder) code(cells []string, f field) (string, error) {
	code := b.columns.cell(cells, f)
	if code == "" || code[1:] == "99999999" { // the ONS's placeholder where a kind of area does not exist
		return "", nil
	}
	if !isCode(code) {
		return "", fmt.Errorf("the %s %.40q is not a code; subscriptions name areas by code, such as E08000035 or 15F",
			fieldNames[f], code)
	}
	return code, nil
}

func (b *builder) addEntry(key entryKey, area events.Area) error {
	if earlier, ok := b.entries[key]; ok && earlier != area {
		return fmt.Errorf("an earlier line puts %s in another area", key.practice+key.postcode)
	}
	b.entries[key] = area
	if len(b.entries) > maxEntries {
		return fmt.Errorf("the file has more than %d practices, districts and sectors", maxEntries)
	}
	return nil
}

func (b *builder) addPostcode(sector, unit string, area events.Area) error {
	if b.places[area] == 0 {
		if len(b.areas) == maxAreas {
			return fmt.Errorf("the file has more than %d different areas", maxAreas)
		}
		b.areas = append(b.areas, area)
		b.places[area] = uint16(len(b.areas))
	}
	if b.sectors[sector] == nil {
		if len(b.sectors) == maxSectors {
			return fmt.Errorf("the file has more than %d postcode sectors", maxSectors)
		}
		b.sectors[sector] = new([26 * 26]uint16)
	}
	place := &b.sectors[sector][int(unit[0]-'A')*26+int(unit[1]-'A')]
	if *place == 0 {
		*place = b.places[area]
		b.file.Postcodes++
	}
	if *place != b.places[area] {
		return fmt.Errorf("an earlier line puts %s%s in another area", sector, unit)
	}
	return nil
}

func (b *builder) finish() (*File, error) {
	if b.columns == (columns{}) {
		return nil, errNoHeader
	}
	if len(b.sectors)+len(b.entries) == 0 {
		return nil, errors.New("no row gives an area")
	}
	for _, name := range slices.Sorted(maps.Keys(b.sectors)) {
		units := map[uint16][]byte{}
		var order []uint16
		for i, place := range b.sectors[name] {
			if place == 0 {
				continue
			}
			if units[place] == nil {
				order = append(order, place)
			}
			units[place] = append(units[place], byte('A'+i/26), byte('A'+i%26))
		}
		sector := events.Sector{Name: name}
		for _, place := range order {
			sector.Groups = append(sector.Groups, events.UnitGroup{Area: b.areas[place-1], Units: string(units[place])})
		}
		b.file.Sectors = append(b.file.Sectors, sector)
	}
	for key, area := range b.entries {
		b.file.Entries = append(b.file.Entries, delivery.Request{Practice: key.practice, Postcode: key.postcode, Area: area})
	}
	slices.SortFunc(b.file.Entries, func(x, y delivery.Request) int {
		return strings.Compare(x.Practice+x.Postcode, y.Practice+y.Postcode)
	})
	return &b.file, nil
}
