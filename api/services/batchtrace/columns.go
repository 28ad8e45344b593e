package batchtrace

import (
	"slices"
	"strings"

	"vertebra/api/framework/tabular"
	"vertebra/index"
)

// The fields of a request row that are read, by their position in the original form.
const (
	inReference, inNumber, inFamily, inGiven, inOtherGiven = 0, 1, 2, 3, 4
	inGender, inBirth, inDeath                             = 5, 6, 7
	inAddressDate, inPostcode                              = 13, 14
	inAsAt, inLocalID, inInternalID                        = 17, 18, 19
	originalColumns                                        = 23
	// inRegistrationDate exists only in the current form.
	inRegistrationDate = originalColumns
)

// fieldNames returns the column name of each field, in lower case and without separators.
func fieldNames() []string {
	return strings.Fields(`uniquereference nhsno familyname givenname othergivenname gender dateofbirth dateofdeath
		addressline1 addressline2 addressline3 addressline4 addressline5 addressdate postcode gppracticecode nhaispostingid
		asatdate localpatientid internalid telephonenumber mobilenumber emailaddress gpregistrationdate`)
}

// layout lists the field that each column of a request holds. It is nil for the original form, in which column i holds
// field i.
type layout []int

// currentLayout returns the standard order of the current form.
func currentLayout() layout {
	return layout{0, 1, 2, 3, 4, 5, 6, inPostcode, 7, 8, 9, 10, 11, 12, 13, 15, inRegistrationDate, 16, 17, 18, 19, 20, 21, 22}
}

// parseLayout reads the line of column names of the current form. If the known names are in their standard places, the
// other names do not matter. In any other order every name must be known, because reading a column as the wrong field
// could match the wrong person. It returns nil if the line is no such header.
func parseLayout(header []string) layout {
	standard, names := currentLayout(), fieldNames()
	for len(header) > 0 && strings.TrimSpace(header[len(header)-1]) == "" {
		header = header[:len(header)-1]
	}
	var named layout
	reordered := false
	for i, name := range header {
		field := slices.Index(names, strings.ReplaceAll(index.Fold(name), " ", ""))
		if field >= 0 && slices.Contains(named, field) {
			return nil
		}
		reordered = reordered || field >= 0 && (i >= len(standard) || field != standard[i])
		named = append(named, field)
	}
	switch {
	case !slices.Contains(named, inReference), reordered && slices.Contains(named, -1):
		return nil
	case reordered:
		return named
	}
	return standard
}

// isContradictedBy reports whether a row is a second header with another layout, as in two files that were joined. The
// rows below it would be traced by the wrong fields.
func (l layout) isContradictedBy(row []string) bool {
	namesReference := func(cell string) bool {
		const name = "uniquereference"
		return len(cell) >= len(name) && tabular.Heading(cell) == name
	}
	if l == nil || !slices.ContainsFunc(row, namesReference) {
		return false
	}
	other := parseLayout(row)
	return other != nil && !slices.Equal(other, l)
}

// request is one row of a file.
type request struct {
	row    []string
	layout layout
}

// field returns a field as it was sent, or "" if the row ends before it.
func (r request) field(field int) string {
	column := field
	if r.layout != nil {
		column = slices.Index(r.layout, field)
	}
	if column < 0 || column >= len(r.row) {
		return ""
	}
	return r.row[column]
}

// hasExtraColumns reports whether the row is longer than its form allows.
func (r request) hasExtraColumns() bool {
	if r.layout == nil {
		return len(r.row) > originalColumns
	}
	return len(r.row) > len(r.layout)
}
