package directorycmd

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"vertebra/api/framework/directory"
	"vertebra/cmd/vertebra/textfile"
)

const (
	maxFileBytes = 256 << 20
	// sampleBytes is the part of a file from which its separator and number of columns are inferred.
	sampleBytes = 64 << 10
)

// readRows parses an ODS file as it was published or as a spreadsheet has saved it, and calls skip for each row that it
// leaves out. Of several rows with one code it keeps the last, so that loading the file again changes nothing.
func readRows(in io.Reader, format directory.Format, windows1252 bool, skip func(line int64, reason string)) ([]directory.Row, error) {
	text, err := readText(in, windows1252)
	if err != nil {
		return nil, err
	}
	sample := text[:min(len(text), sampleBytes)]
	comma := cmp.Or(textfile.Separator(sample), ',')
	width := usualWidth(sample, comma, format.Columns)
	type position struct {
		index int
		line  int64
	}
	var rows []directory.Row
	seen := map[[3]string]position{}
	for reader := textfile.NewRowReader(bufio.NewReader(bytes.NewReader(text)), comma); ; {
		line, err := reader.Next()
		switch {
		case errors.Is(err, io.EOF) && len(rows) == 0:
			return nil, fmt.Errorf("the file has no valid row of %s", format.Name)
		case errors.Is(err, io.EOF):
			return rows, nil
		case err != nil:
			return nil, err
		case line.Fault != "":
			skip(line.Line, line.Fault)
			continue
		case isBlank(line.Cells), line.Line == 1 && strings.EqualFold(line.Cells[0], "sep="):
			continue
		}
		row, err := format.Parse(restoreWidth(line.Cells, width, format))
		if err != nil {
			skip(line.Line, err.Error())
			continue
		}
		key := [3]string{row.Organisation.Code, row.Succession.Old, row.Succession.New}
		earlier, repeated := seen[key]
		if !repeated {
			earlier.index, rows = len(rows), append(rows, row)
		} else if rows[earlier.index] != row {
			skip(earlier.line, fmt.Sprintf("line %d replaces it", line.Line))
		}
		rows[earlier.index], seen[key] = row, position{earlier.index, line.Line}
	}
}

// readText returns a file's content in UTF-8. It does not guess a single-byte encoding, which could misspell names.
func readText(in io.Reader, windows1252 bool) ([]byte, error) {
	decoded, err := textfile.NewReader(in)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(decoded, maxFileBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > maxFileBytes:
		return nil, fmt.Errorf("the file is larger than %d MiB", maxFileBytes>>20)
	case bytes.HasPrefix(text, []byte("PK\x03\x04")):
		return nil, errors.New("the file is a ZIP archive or a workbook: unpack it, or save it as CSV UTF-8")
	case bytes.IndexByte(text, 0) >= 0:
		return nil, errors.New("the file has zero bytes, so it is not text: unpack it, or save it as CSV UTF-8")
	case utf8.Valid(text):
		return text, nil
	case windows1252:
		return charmap.Windows1252.NewDecoder().Bytes(text)
	}
	line := len(textfile.Lines(text[:bytes.IndexRune(text, utf8.RuneError)]))
	return nil, fmt.Errorf("line %d is not UTF-8: save the file as CSV UTF-8, or use --encoding windows-1252", line)
}

// usualWidth returns the most common number of cells in a row. A tie goes to the published number.
func usualWidth(sample []byte, comma rune, published int) (width int) {
	counts := map[int]int{}
	for reader := textfile.NewRowReader(bufio.NewReader(bytes.NewReader(sample)), comma); ; {
		row, err := reader.Next()
		if err != nil {
			return width
		}
		if n := len(row.Cells); !isBlank(row.Cells) {
			if counts[n]++; counts[n] > counts[width] || counts[n] == counts[width] && n == published {
				width = n
			}
		}
	}
}

// restoreWidth undoes a spreadsheet's removal or addition of empty columns at the end of all rows. A row whose width
// differs from the others has lost or gained a cell somewhere, and is left as it is.
func restoreWidth(cells []string, usual int, format directory.Format) []string {
	switch {
	case len(cells) != usual || usual < format.LastUsed:
		return cells
	case usual < format.Columns:
		return append(cells, make([]string, format.Columns-usual)...)
	case isBlank(cells[format.Columns:]):
		return cells[:format.Columns]
	}
	return cells
}

func isBlank(cells []string) bool {
	return !slices.ContainsFunc(cells, func(cell string) bool { return strings.TrimSpace(cell) != "" })
}
