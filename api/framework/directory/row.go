package directory

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"vertebra/api/framework/tabular"
)

// The roles of organisations.
const (
	RolePractice     = "RO76"
	RoleCommissioner = "RO98"
	RoleCostCentre   = "RO177"
	RolePharmacy     = "RO182"
	RoleTrust        = "RO197"
	RoleSite         = "RO198"
)

// Format is the layout of one of the files that ODS publishes, or of a file of postcodes.
type Format struct {
	Name string
	// Columns is the number of published columns. The directory uses none after column LastUsed.
	Columns, LastUsed int
	// role is empty for a file of successions or postcodes.
	role, relationship string
}

// postcodesFormat names the format whose rows are areas.
const postcodesFormat = "postcodes"

var formats = []Format{
	{"epraccur", 27, 26, RoleCostCentre, "RE4"},
	{"etr", 27, 18, RoleTrust, ""},
	{"ets", 27, 18, RoleSite, "RE6"},
	{"edispensary", 27, 18, RolePharmacy, ""},
	{"eccg", 27, 18, RoleCommissioner, ""},
	{"succ", 5, 4, "", ""},
	{"succarc", 5, 4, "", ""},
	{postcodesFormat, 3, 3, "", ""},
}

// FormatOf returns the format that is one word of a file name, such as "epraccur (1).csv".
func FormatOf(name string) (Format, error) {
	words := strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !unicode.IsLetter(r) })
	var named []Format
	var names []string
	for _, f := range formats {
		names = append(names, f.Name)
		if slices.Contains(words, f.Name) {
			named = append(named, f)
		}
	}
	if len(named) == 2 && named[1].Name == postcodesFormat { // as in "epraccur with postcodes.csv"
		named = named[:1]
	}
	if len(named) != 1 {
		return Format{}, errors.New("the name must contain one of " + strings.Join(names, ", "))
	}
	return named[0], nil
}

// Row is a parsed row. Exactly one of its fields is set.
type Row struct {
	Organisation Details    `json:"organisation,omitzero"`
	Succession   Succession `json:"succession,omitzero"`
	Area         Area       `json:"area,omitzero"`
}

// IsArea reports whether the row is from a file of postcodes.
func (r Row) IsArea() bool { return r.Area != Area{} }

// MaxLoadRows is the number of rows that one load request may have.
const MaxLoadRows = 500

// LoadResult counts the rows of a load request by their effect.
type LoadResult struct {
	Changed   int `json:"changed"`
	Unchanged int `json:"unchanged"`
}

// parse converts the cells of a row, and validates the result.
func (f Format) parse(cells []string) (Row, error) {
	if len(cells) != f.Columns {
		return Row{}, fmt.Errorf("the row has %d columns instead of %d", len(cells), f.Columns)
	}
	if f.Name == postcodesFormat {
		area := parseArea(cells)
		return Row{Area: area}, area.validate()
	}
	text := func(column int) string { return tabular.OneLine(cells[column-1]) }
	code := func(column int) string { return strings.ToUpper(text(column)) }
	date := func(column int) string { return isoDate(cells[column-1]) }
	if f.role == "" {
		row := Row{Succession: Succession{Old: code(1), New: code(2), Date: date(4)}}
		return row, row.Validate()
	}
	phone, err := tabular.Phone(text(18))
	if err != nil {
		return Row{}, fmt.Errorf("the telephone number %w", err)
	}
	d := Details{
		Code: code(1), Name: text(2), PrimaryRole: f.role, Lines: [3]string{text(5), text(6), text(7)},
		Town: text(8), County: text(9), Postcode: tabular.Postcode(text(10)), Opened: date(11), Closed: date(12),
		MarkedInactive: code(13) == "C" || code(13) == "INACTIVE", Telephone: phone,
	}
	if f.relationship != "" && code(15) != "" {
		d.Parent = Relationship{Type: f.relationship, Code: code(15), Joined: date(16), Left: date(17)}
	}
	if f.role == RoleCostCentre && (tabular.Code(text(26)) == "4" || strings.Contains(code(26), RolePractice)) {
		d.OtherRole = RolePractice
	}
	row := Row{Organisation: d}
	return row, row.Validate()
}

// isoDate converts a date. It leaves text that needs a guess for Validate to reject: a date whose day and month could be
// swapped, and a number that may be the remains of a longer one.
func isoDate(cell string) string {
	if text := tabular.Code(cell); text == "" || tabular.IsSerialDate(text) {
		return text
	}
	if date, err := tabular.Date(cell, tabular.YearFirst); err == nil {
		return date
	}
	return tabular.OneLine(cell)
}

// maxTextBytes limits a name or a line of an address. ODS allows 100 characters.
const maxTextBytes = 200

// Validate returns the reason why a row cannot be stored, or nil.
func (r Row) Validate() error {
	d, s := r.Organisation, r.Succession
	switch {
	case r.IsArea() && (d != Details{} || s != Succession{}):
		return errors.New("the row has a postcode area together with an organisation or a succession")
	case r.IsArea():
		return r.Area.validate()
	case d == Details{} && s.Old == s.New && s.Old != "":
		return errors.New("an organisation cannot succeed itself")
	case d == Details{}:
		return cmp.Or(checkCode("old code", s.Old), checkCode("new code", s.New), checkDate("date", s.Date))
	case s != Succession{}:
		return errors.New("the row is both an organisation and a succession")
	case !d.Listed() || !slices.ContainsFunc(formats, func(f Format) bool { return f.role == d.PrimaryRole }):
		return errors.New("the primary role is unknown")
	}
	err := cmp.Or(checkCode("code", d.Code), checkDate("opening date", d.Opened), checkDate("closing date", d.Closed))
	if p := d.Parent; p != (Relationship{}) {
		err = cmp.Or(err, checkCode("parent's code", p.Code), checkDate("joining date", p.Joined),
			checkDate("leaving date", p.Left))
	}
	for _, text := range append(d.Lines[:], d.Name, d.Town, d.County, d.Postcode, d.Telephone, d.OtherRole, d.Parent.Type) {
		err = cmp.Or(err, checkText(text))
	}
	return err
}

func checkCode(name, code string) error {
	if !IsCode(code) {
		return fmt.Errorf("the %s %.40q is not 3 to 12 letters and digits", name, code)
	}
	return nil
}

func checkDate(name, date string) error {
	if date == "" {
		return nil
	}
	if _, err := time.Parse(time.DateOnly, date); err != nil {
		return fmt.Errorf("the %s %.40q is not a date of the form YYYYMMDD", name, date)
	}
	return nil
}

func checkText(text string) error {
	switch {
	case len(text) > maxTextBytes:
		return fmt.Errorf("the value that begins %.40q is longer than %d bytes", text, maxTextBytes)
	case strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) || r == utf8.RuneError }):
		return fmt.Errorf("the value %.40q has an unreadable character: save the file as CSV UTF-8", text)
	}
	return nil
}
