package areafile

import (
	"fmt"
	"regexp"
	"strings"

	"vertebra/api/framework/tabular"
	"vertebra/api/services/events"
)

// field is the meaning of a column.
type field int

const (
	postcodeField field = iota
	practiceField
	authorityField
	ccgField
	countryField
	fieldCount
)

var fieldNames = [fieldCount]string{"postcode", "practice", "local authority", "commissioning group", "country"}

// headings lists the known column names, in lower case and without punctuation. If a table has several columns for one
// field, the earliest pattern wins, so a column of codes is preferred to one that may hold names. The ONS puts the year
// of the boundaries in some names, and ends a name with "cdh" if the column holds NHS organisation codes.
var headings = []struct {
	field   field
	pattern *regexp.Regexp
}{
	{postcodeField, regexp.MustCompile(`^pcds$`)},
	{postcodeField, regexp.MustCompile(`^(postcode|postalcode)$`)},
	{postcodeField, regexp.MustCompile(`^pcd7?$`)},
	{postcodeField, regexp.MustCompile(`^pcd[28]$`)},
	{practiceField, regexp.MustCompile(`^(gp)?practicecode$`)},
	{practiceField, regexp.MustCompile(`^(gp)?practice$`)},
	{authorityField, regexp.MustCompile(`^(oslaua|laua|lad\d*cd|(localauthority|authority|la|lad|admindistrict)code)$`)},
	{authorityField, regexp.MustCompile(`^(localauthority|authority|la)$`)},
	{ccgField, regexp.MustCompile(`^(ccg|sicbl)\d*cdh$`)},
	{ccgField, regexp.MustCompile(`^((ccg|sicbl)\d*cd|(ccg|sicbl|commissioninggroup)code)$`)},
	{ccgField, regexp.MustCompile(`^(ccg|sicbl|commissioninggroup)$`)},
	{countryField, regexp.MustCompile(`^(ctry|ctry\d*cd|countrycode)$`)},
	{countryField, regexp.MustCompile(`^country$`)},
}

// columns holds the position of each field in a row, counted from 1. It is 0 for a field that the table does not have.
type columns [fieldCount]int

// nhsDirectory returns the columns of the NHS Postcode Directory.
func nhsDirectory() columns {
	return columns{postcodeField: 2, authorityField: 9, countryField: 13, ccgField: 18}
}

// isNHSDirectoryRow reports whether a row begins with one postcode in two spellings and has a country in its place.
func isNHSDirectoryRow(cells []string) bool {
	c := nhsDirectory()
	if len(cells) < c[ccgField] {
		return false
	}
	_, _, whole := events.SplitPostcode(cells[0])
	return whole && tabular.Heading(cells[0]) == tabular.Heading(cells[1]) && countryCode(c.cell(cells, countryField)) != ""
}

// readHeader returns the columns that a row names. It returns none if the row is not a header, which needs a column of
// postcodes or practices and a column of areas.
func readHeader(cells []string) (c columns, err error) {
	for _, h := range headings {
		if c[h.field] != 0 {
			continue
		}
		for i, cell := range cells {
			if !h.pattern.MatchString(tabular.Heading(cell)) {
				continue
			}
			if c[h.field] != 0 {
				err = fmt.Errorf("the columns %q and %q both give the %s; remove or rename one",
					cells[c[h.field]-1], cell, fieldNames[h.field])
			}
			c[h.field] = i + 1
		}
	}
	if c[postcodeField]+c[practiceField] == 0 || c[authorityField]+c[ccgField]+c[countryField] == 0 {
		return columns{}, nil
	}
	return c, err
}

// cell returns a field of a row in capitals, or "" if the row has no value for it.
func (c columns) cell(cells []string, f field) string {
	if c[f] == 0 || c[f] > len(cells) {
		return ""
	}
	text := strings.ToUpper(tabular.Code(cells[c[f]-1]))
	if tabular.IsPlaceholder(text) || text == "#N/A" { // a spreadsheet's lookup found no area
		return ""
	}
	return text
}

// countryCode returns the ONS code of a country that is given by code or name, or "" if the country is unknown.
func countryCode(text string) string {
	switch tabular.Heading(text) {
	case "e92000001", "england":
		return "E92000001"
	case "w92000004", "wales":
		return "W92000004"
	case "s92000003", "scotland":
		return "S92000003"
	case "n92000002", "northernireland":
		return "N92000002"
	case "l93000001", "channelislands":
		return "L93000001"
	case "m83000003", "isleofman":
		return "M83000003"
	}
	return ""
}
