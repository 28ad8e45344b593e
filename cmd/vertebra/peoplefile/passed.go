package peoplefile

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// maxKinds limits the number of distinct resource types that are counted.
const maxKinds = 200

// passed counts a file's accepted and skipped content.
type passed struct {
	taken int64
	kinds map[string]int64
	// more is true if the file links to a next page.
	more bool
	// rows counts the table rows that describe no patient. firstRow is the line of the first.
	rows, firstRow int64
	// numbered counts the patients that were assigned a test number.
	numbered int64
}

// nobody returns the error for the end of the file: io.EOF, or a *KindError if the file had no patients.
func (f *File) nobody() error {
	if f.passed.taken > 0 {
		return io.EOF
	}
	if len(f.passed.kinds) == 0 {
		return &KindError{"a file without people", "there are no patients to load"}
	}
	return &KindError{"a file of " + strings.Join(slices.Sorted(maps.Keys(f.passed.kinds)), ", "), "load the one with the people"}
}

// Notes returns warnings for the user, such as what was skipped. They are complete once the file has been read.
func (f *File) Notes() (notes []string) {
	var unknown []string
	for _, c := range f.Columns {
		if c.As == "" {
			unknown = append(unknown, fmt.Sprintf("%q", c.Name))
		}
	}
	if len(unknown) > 0 {
		notes = append(notes, "ignored columns: "+strings.Join(unknown, ", "))
	}
	if f.passed.more {
		notes = append(notes, "this is one page of a search: the server that it is from has more people")
	}
	if len(f.passed.kinds) > 0 {
		counts := make([]string, 0, len(f.passed.kinds))
		for _, kind := range slices.Sorted(maps.Keys(f.passed.kinds)) {
			counts = append(counts, fmt.Sprintf("%d %s", f.passed.kinds[kind], kind))
		}
		notes = append(notes, "skipped resources that are not patients: "+strings.Join(counts, ", "))
	}
	if f.passed.rows > 0 {
		notes = append(notes, fmt.Sprintf("skipped rows that describe no patient: %d, the first in line %d", f.passed.rows, f.passed.firstRow))
	}
	if f.passed.numbered > 0 {
		notes = append(notes, fmt.Sprintf("people without an NHS number, who were given test numbers: %d", f.passed.numbered))
	}
	if f.table != nil {
		notes = append(notes, f.table.dates.warnings(f.table.header)...)
	}
	return notes
}
