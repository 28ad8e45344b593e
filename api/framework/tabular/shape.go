package tabular

import (
	"errors"
	"slices"
	"strings"
	"unicode"
)

// The faults of a row whose width does not fit its table.
var (
	ErrWideRow = errors.New("it has more cells than the header: put quotation marks around values that contain the separator")
	ErrCutOff  = errors.New("the file seems to be cut off in this row: copy it again, or add a line ending if the row is complete")
)

// Shape finds the rows whose values may be in the wrong columns, or missing. A table's rows may omit their empty last
// cells, or all end in separators, so a row's width must be compared with both the header and the other rows.
type Shape struct {
	// header is the width of the header, and widest is the greatest width that a row may have.
	header, widest int
	// narrowest is the least width of the rows checked so far, or 0.
	narrowest int
}

// NewShape returns the shape of a table, given the width of its header and a sample of the rows below it.
//
// Rows may be wider than the header if more than three quarters of the sample are. A simple majority would not do,
// because an export that quotes nothing may have a separator in most of its addresses.
func NewShape(header int, sample []Row) *Shape {
	var widths []int
	for i, row := range sample {
		if row.Fault == nil && !row.IsRemark() && (row.Terminated || i == 0 || len(row.Cells) >= header) {
			widths = append(widths, len(row.Cells))
		}
	}
	s := &Shape{header: header, widest: header}
	slices.Sort(widths)
	if len(widths) > 0 {
		s.widest = max(header, widths[(len(widths)-1)/4])
	}
	return s
}

// Check returns the fault of a row, or nil. Call it for the rows of the table in order.
func (s *Shape) Check(row Row) error {
	width := len(row.Cells)
	switch {
	case row.Fault != nil:
		return row.Fault
	case width > s.widest, width > s.header && !IsBlank(row.Cells[s.header:]):
		return ErrWideRow
	case row.bareQuotes && width != s.header && width != s.widest:
		return ErrQuotes
	case s.IsCutOff(row):
		return ErrCutOff
	}
	if s.narrowest == 0 || width < s.narrowest {
		s.narrowest = width
	}
	return nil
}

// IsCutOff reports whether a row has no line ending and is shorter than all rows that have passed Check. If none has, it
// is compared with the header.
func (s *Shape) IsCutOff(row Row) bool {
	if s.narrowest == 0 {
		return !row.Terminated && len(row.Cells) < s.header
	}
	return !row.Terminated && len(row.Cells) < s.narrowest
}

// UsualWidth returns the most common width of the rows, for a table that has no header. A tie goes to preferred.
func UsualWidth(sample []Row, preferred int) (width int) {
	counts := map[int]int{}
	for _, row := range sample {
		if n := len(row.Cells); n > 0 {
			if counts[n]++; counts[n] > counts[width] || counts[n] == counts[width] && n == preferred {
				width = n
			}
		}
	}
	return width
}

// IsRemark reports whether the row has only one value, and that has letters, as a title or a total does.
func (r Row) IsRemark() bool {
	at := slices.IndexFunc(r.Cells, hasContent)
	return at >= 0 && IsBlank(r.Cells[at+1:]) && strings.ContainsFunc(r.Cells[at], unicode.IsLetter)
}

// IsBlank reports whether all cells are empty or white space.
func IsBlank(cells []string) bool {
	return !slices.ContainsFunc(cells, func(cell string) bool { return strings.TrimSpace(cell) != "" })
}
