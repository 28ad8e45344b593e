package directory

import (
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"

	"vertebra/api/framework/tabular"
)

// The columns of a file of postcodes, in the order that they have without a header.
const (
	postcodeColumn = iota
	latitudeColumn
	longitudeColumn
	areaColumns
)

var areaColumnNames = [areaColumns]string{"postcode", "latitude", "longitude"}

// coordinateHeading returns the pattern of a coordinate's names, with the words that do not change their meaning.
func coordinateHeading(names string) *regexp.Regexp {
	const qualifiers = `(centroid|centre|center|average|avg|mean|gps|wgs84|in|decimal|degrees|deg|dd)*`
	return regexp.MustCompile(`^` + qualifiers + `(` + names + `)` + qualifiers + `$`)
}

// areaHeadings lists the known column names, in the form of tabular.Heading. If a file has several columns of
// postcodes, the earliest pattern wins.
var areaHeadings = []struct {
	column  int
	pattern *regexp.Regexp
}{
	{postcodeColumn, regexp.MustCompile(`^(post(al)?codes?|pcds?)$`)},
	{postcodeColumn, regexp.MustCompile(`^(post(al)?(code)?)?sector$`)},
	{postcodeColumn, regexp.MustCompile(`^(post(al)?(code)?district|outcode|outwardcode)$`)},
	{postcodeColumn, regexp.MustCompile(`^district$`)},
	{latitudeColumn, coordinateHeading(`lat|latitude`)},
	{longitudeColumn, coordinateHeading(`lon|long|lng|longitude`)},
}

// areaHeader holds the index of each column in a row, or -1.
type areaHeader [areaColumns]int

// readAreaHeader returns the columns that a row names, and an error unless it names each of them once.
func readAreaHeader(cells []string) (areaHeader, error) {
	header := areaHeader{-1, -1, -1}
	for _, h := range areaHeadings {
		if header[h.column] >= 0 {
			continue
		}
		for i, cell := range cells {
			if !h.pattern.MatchString(tabular.Heading(cell)) {
				continue
			}
			if header[h.column] >= 0 {
				return header, fmt.Errorf("the header has two columns for the %s: remove one", areaColumnNames[h.column])
			}
			header[h.column] = i
		}
	}
	latitude, longitude := header[latitudeColumn], header[longitudeColumn]
	if header[postcodeColumn] < 0 && latitude >= 0 && longitude >= 0 && max(latitude, longitude) < areaColumns &&
		tabular.IsBlank(cells[min(areaColumns, len(cells)):]) {
		header[postcodeColumn] = 0 + 1 + 2 - latitude - longitude // the only other column, whatever its name
	}
	if missing := slices.Index(header[:], -1); missing >= 0 {
		return header, errors.New("the header has no column named " + areaColumnNames[missing] +
			": name the columns postcode, latitude and longitude")
	}
	return header, nil
}

// areaFile reads a file of postcodes.
//
// A header applies to the rows below it, so files can be concatenated. A row of words that is not a known header may
// be a title or a footer, and is left out. If areas follow before a known header, it was a header after all, and the
// file is rejected, because the order of its columns is unknown.
type areaFile struct {
	in     *tabular.Reader
	format Format
	// width is the usual width of the rows.
	width int
	// shape is nil until a header has been read.
	shape  *tabular.Shape
	header areaHeader
	// begun is set once a header or an area has been read.
	begun bool
	// If set, unknownHeader is the error for the areas that follow.
	unknownHeader error
}

// readPostcodes is [Format.ReadFile] for a file of postcodes.
func (f Format) readPostcodes(in *tabular.Reader, each func(line int64, row Row, fault error) error) error {
	in.ExpectDecimals()
	file := areaFile{in: in, format: f, width: tabular.UsualWidth(in.Sample(), f.Columns)}
	for {
		next, err := in.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if file.readHeader(next) {
			continue
		}
		if file.unknownHeader != nil && hasAreaValue(next) && !next.IsRemark() {
			return file.unknownHeader
		}
		row, fault := file.parse(next)
		file.begun = file.begun || fault == nil
		if err := each(next.Line, row, fault); err != nil {
			return err
		}
	}
}

// hasAreaValue reports whether a row has a postcode area or a number.
func hasAreaValue(row tabular.Row) bool {
	return slices.ContainsFunc(row.Cells, func(cell string) bool {
		return areaCode(cell) != "" || !math.IsNaN(degrees(cell))
	})
}

// readHeader reports whether a row is a known header, and if so applies it.
func (f *areaFile) readHeader(row tabular.Row) bool {
	header, err := readAreaHeader(row.Cells)
	if err == nil {
		f.header, f.shape = header, tabular.NewShape(len(row.Cells), f.in.Sample())
		f.begun, f.unknownHeader = true, nil
		return true
	}
	namesAColumn := header != areaHeader{-1, -1, -1}
	if len(row.Cells) >= areaColumns && !hasAreaValue(row) && !row.IsRemark() && (namesAColumn || !f.begun) {
		f.unknownHeader = fmt.Errorf("line %d: %w", row.Line, err)
	}
	return false
}

func (f *areaFile) parse(row tabular.Row) (Row, error) {
	if row.Fault != nil {
		return Row{}, row.Fault
	}
	if f.shape == nil {
		return f.format.parse(f.format.restoreWidth(row.Cells, f.width))
	}
	if err := f.shape.Check(row); err != nil {
		return Row{}, err
	}
	cells := make([]string, areaColumns)
	for column, at := range f.header {
		if at < len(row.Cells) {
			cells[column] = row.Cells[at]
		}
	}
	return f.format.parse(cells)
}
