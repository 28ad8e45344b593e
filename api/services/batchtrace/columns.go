package batchtrace

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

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

// The entries of a layout for columns that are not read. An unknown column may be a field under another name.
const ignored, unknown = -1, -2

// matchedFields lists the fields by which a patient is found.
var matchedFields = []int{inNumber, inFamily, inGiven, inOtherGiven, inGender, inBirth, inPostcode}

// dateFields lists the fields that must be dates.
var dateFields = []int{inBirth, inDeath, inAddressDate, inAsAt, inRegistrationDate}

var remarkWords = regexp.MustCompile(`\b(remark|note|comment|description|memo|reason|free text)s?\b`)

// fieldOf returns the field that a column holds, by its national name or any that patient tables use.
func fieldOf(name string) int {
	heading, shared := tabular.Heading(index.Fold(name)), tabular.FieldOf(name)
	for field, national := range fieldNames() {
		isSynonym := shared != "" && tabular.FieldOf(national) == shared
		if heading == national || isSynonym {
			return field
		}
	}
	if shared != "" || remarkWords.MatchString(tabular.Words(name)) {
		return ignored
	}
	return unknown
}

// parseLayout reads the line of column names of the current form. It returns nil if the line is no such header.
//
// If the known names are in their standard places, the other columns are read by their position. In any other order,
// an unknown name must not be able to stand for a matched field, because a trace without it could find the wrong person.
func parseLayout(header []string) layout {
	standard := currentLayout()
	var named layout
	reordered, hasUnknown := false, false
	for i, name := range header {
		field := fieldOf(name)
		if field >= 0 && slices.Contains(named, field) {
			if field == inReference || slices.Contains(matchedFields, field) {
				return nil
			}
			field = ignored
		}
		if field >= 0 && slices.Index(standard, field) != i {
			reordered = true
		}
		if field == unknown && !tabular.IsBlank(header[i:]) {
			hasUnknown = true
		}
		named = append(named, field)
	}
	isIncomplete := slices.ContainsFunc(matchedFields, func(field int) bool { return !slices.Contains(named, field) })
	switch {
	case !slices.Contains(named, inReference), reordered && hasUnknown && isIncomplete:
		return nil
	case reordered:
		return named
	}
	for i, field := range standard {
		if i == len(named) {
			named = append(named, unknown)
		}
		// The other dates are only validated, so reading an unknown column as one could only fail the row.
		isUnusedDate := field != inBirth && slices.Contains(dateFields, field)
		if named[i] == unknown && !isUnusedDate {
			named[i] = field
		}
	}
	return named
}

// withoutFalsePostcode ignores a column that is the postcode only by its position, if the first rows have values in it
// but no postcode.
func (l layout) withoutFalsePostcode(header []string, sample []tabular.Row) layout {
	column := slices.Index(l, inPostcode)
	if column < 0 || column >= len(header) || fieldOf(header[column]) == inPostcode {
		return l
	}
	checked := slices.Clone(l)
	for _, row := range sample {
		text := tabular.Postcode(request{row.Cells, l}.field(inPostcode))
		if _, postcode := tabular.CutPostcode(text); postcode != "" {
			return l
		}
		if text != "" && !tabular.IsPlaceholder(text) {
			checked[column] = ignored
		}
	}
	return checked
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

// hasLongField reports whether a column that is read exceeds its limit.
func (r request) hasLongField() bool {
	for i, cell := range r.row {
		isUnread := i < len(r.layout) && r.layout[i] < 0
		if !isUnread && utf8.RuneCountInString(cell) > maxFieldCharacters {
			return true
		}
	}
	return false
}
