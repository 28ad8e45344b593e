package directory

import (
	"io"

	"vertebra/api/framework/tabular"
)

// ReadFile reads an ODS file as it was published or as a spreadsheet has saved it. It calls each with every row in order,
// or with the reason why the row cannot be loaded. It returns the first error of each or of the input, or the
// reason why the header of a file of postcodes cannot be understood.
func (f Format) ReadFile(file io.Reader, each func(line int64, row Row, fault error) error) error {
	in := tabular.NewReader(file)
	if f.Name == postcodesFormat {
		return f.readPostcodes(in, each)
	}
	width := tabular.UsualWidth(in.Sample(), f.Columns)
	for {
		next, err := in.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		row, fault := Row{}, next.Fault
		if fault == nil {
			row, fault = f.parse(f.restoreWidth(next.Cells, width))
		}
		if err := each(next.Line, row, fault); err != nil {
			return err
		}
	}
}

// restoreWidth undoes a spreadsheet's removal or addition of empty columns at the end of all rows. A row whose width
// differs from the others has lost or gained a cell somewhere, and is left as it is.
func (f Format) restoreWidth(cells []string, usual int) []string {
	switch {
	case len(cells) != usual || usual < f.LastUsed:
		return cells
	case usual < f.Columns:
		return append(cells, make([]string, f.Columns-usual)...)
	case tabular.IsBlank(cells[f.Columns:]):
		return cells[:f.Columns]
	}
	return cells
}
