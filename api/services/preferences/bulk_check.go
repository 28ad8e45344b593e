package preferences

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/tabular"
)

// The mailbox of the bulk opt-out check, the workflow of its request and reply, and the reply to a file with an
// invalid NHS number.
const (
	UpholdMailbox  = "X26HC036"
	UpholdWorkflow = "SPINE_NTT_UPHOLDING"
	InvalidReply   = "The file contains one or more invalid NHS Numbers."
)

// The replies to other files that cannot be checked.
const (
	tooManyReply  = "The file contains more than 500000 NHS Numbers."
	tooLargeReply = "The file is larger than 32 MiB or 4194304 lines."
	headerReply   = InvalidReply + " Line %d is neither an NHS number nor a header with one column named NHS number."
)

const (
	maxUpholdRows = 500_000
	// maxUpholdBytes leaves room for that many rows in UTF-16, with quotes, spaces and empty columns.
	maxUpholdBytes = 32 << 20
)

// checkFile is the content of a bulk check.
type checkFile struct {
	numbers [][10]byte
	// terminated is set if the last row has a line ending.
	terminated bool
	// If set, rejection is the whole reply, and there are no numbers.
	rejection string
}

// readCheckFile reads a file in any form that package tabular reads. Each row has one NHS number, and has other values
// only if a header names the column of the numbers. It returns an error only if reading the file again may succeed.
func readCheckFile(in io.Reader) (f checkFile, _ error) {
	rows := tabular.NewMailboxReader(in, maxUpholdBytes)
	var header []string
	column := -1
	for {
		row, err := rows.Next()
		switch {
		case err == io.EOF:
			return f, nil
		case errors.Is(err, tabular.ErrNotCSV), service.IsCorruptGzip(err):
			return checkFile{rejection: InvalidReply}, nil
		case errors.Is(err, tabular.ErrTooLarge):
			return checkFile{rejection: tooLargeReply}, nil
		case err != nil:
			return checkFile{}, err
		}
		number, valid := rowNumber(row.Cells, column, len(header))
		isFirst := header == nil && len(f.numbers) == 0
		switch {
		case valid && len(f.numbers) == maxUpholdRows:
			return checkFile{rejection: tooManyReply}, nil
		case valid:
			f.numbers = append(f.numbers, [10]byte([]byte(number)))
			f.terminated = row.Terminated
		case isFirst && wordPattern.MatchString(strings.Join(row.Cells, ",")):
			header, column = row.Cells, numberColumn(row.Cells)
			if column < 0 {
				return checkFile{rejection: fmt.Sprintf(headerReply, row.Line)}, nil
			}
		case !slices.Equal(row.Cells, header):
			return checkFile{rejection: InvalidReply}, nil
		}
	}
}

// wordPattern distinguishes a header or a title from a mistyped number.
var wordPattern = regexp.MustCompile(`\pL{2}`)

// numberColumn returns the only column of NHS numbers that a header names, or -1.
func numberColumn(header []string) int {
	column := -1
	for i, name := range header {
		if _, err := tabular.NHSNumber(name); err == nil { // skipping the row would report an opt-out
			return -1
		}
		if tabular.FieldOf(name) != tabular.FieldNumber {
			continue
		}
		if column >= 0 {
			return -1
		}
		column = i
	}
	return column
}

// rowNumber returns the NHS number in a column of a table with the given width, or in the whole row if it has no other
// columns.
func rowNumber(cells []string, column, width int) (_ fhir.Number, valid bool) {
	if width > 1 {
		if column >= len(cells) || !tabular.IsBlank(cells[min(width, len(cells)):]) {
			return "", false
		}
		cells = cells[column : column+1]
	}
	// Empty columns are ignored. So is a comma inside the quotes, which a spreadsheet writes for the cell "9000000009,".
	text := tabular.Code(strings.Trim(strings.Join(cells, ","), ",; \t"))
	number, err := tabular.NHSNumber(text)
	return number, err == nil && !strings.Contains(text, ",") // the digits of several cells are not one number
}

// reply returns the numbers without an opt-out in their order, each followed by a comma and a line feed. If the file's
// last row has no line ending, its copy has none either.
func (f checkFile) reply(p checkProgress) []byte {
	out := []byte(f.rejection)
	for i, number := range f.numbers {
		if p.hasOptedOut(i) {
			continue
		}
		out = append(append(out, number[:]...), ',')
		if f.terminated || i < len(f.numbers)-1 {
			out = append(out, '\n')
		}
	}
	return out
}
