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

// skipCounts counts a file's accepted and skipped content.
type skipCounts struct {
	taken int64
	kinds map[string]int64
	// more is true if the file links to a next page.
	more bool
	// rows counts the table rows that describe no patient. firstRow is the line of the first.
	rows, firstRow int64
	// numbered counts the patients that were assigned a test number.
	numbered int64
}

// endError returns the error for the end of the file: io.EOF, or a *KindError if the file had no patients.
func (f *File) endError() error {
	if f.counts.taken > 0 {
		return io.EOF
	}
	if len(f.counts.kinds) == 0 {
		return &KindError{"a file without people", "there are no patients to load"}
	}
	return &KindError{"a file of " + strings.Join(slices.Sorted(maps.Keys(f.counts.kinds)), ", "), "load the one with the people"}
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
	if t := f.table; t != nil && t.header.hasAny(addressFields...) && !t.header.hasStreet() {
		notes = append(notes, "the table has no column for the street, so only new patients get its parts of an address")
	}
	if f.counts.more {
		notes = append(notes, "this is one page of a search: the server that it is from has more people")
	}
	if len(f.counts.kinds) > 0 {
		counts := make([]string, 0, len(f.counts.kinds))
		for _, kind := range slices.Sorted(maps.Keys(f.counts.kinds)) {
			counts = append(counts, fmt.Sprintf("%d %s", f.counts.kinds[kind], kind))
		}
		notes = append(notes, "skipped resources that are not patients: "+strings.Join(counts, ", "))
	}
	if f.counts.rows > 0 {
		notes = append(notes, fmt.Sprintf("skipped rows that describe no patient: %d, the first in line %d", f.counts.rows, f.counts.firstRow))
	}
	if f.counts.numbered > 0 {
		notes = append(notes, fmt.Sprintf("people without an NHS number, who were given test numbers: %d", f.counts.numbered))
	}
	if f.table != nil {
		notes = append(notes, f.table.dates.warnings(f.table.header)...)
	}
	return notes
}
