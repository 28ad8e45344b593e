package preferences

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/tabular"
)

// The mailbox of the bulk opt-out check, the workflow of its request and reply, and the reply to a file with an
// invalid NHS number.
const (
	UpholdMailbox  = "X26HC036"
	UpholdWorkflow = "SPINE_NTT_UPHOLDING"
	InvalidReply   = "The file contains one or more invalid NHS Numbers."
)

// ErrInvalidRows is returned by Uphold for a file with a row that holds anything but one valid NHS number. The reply is
// then InvalidReply and nothing else.
var ErrInvalidRows = errors.New("preferences: a row of the file is not an NHS number")

const (
	// maxUpholdRows bounds a file, because every number must be looked up within one task of half a minute.
	maxUpholdRows = 500_000
	// maxUpholdBytes leaves room for that many rows in UTF-16, with quotes, spaces and empty columns.
	maxUpholdBytes = 32 << 20
	// upholdBatch is how many people are looked up at a time: enough to hide the cost of a read.
	upholdBatch = 512
)

// FilterOptedOut copies the NHS numbers of in to out in their order, leaving out people who have opted out. optedOut reports
// for up to 512 numbers at a time whether each person has.
//
// The file may be in any form that package tabular reads, and a number may have spaces or hyphens. Each row of the
// output is ten digits, a comma and a line feed. If the file's last row has no line ending, its copy has none either.
//
// FilterOptedOut returns ErrInvalidRows for a bad row, and tabular.ErrTooLarge for a file over the limits. The caller must
// then discard the output.
func FilterOptedOut(ctx context.Context, in io.Reader, out io.Writer, optedOut func(context.Context, []fhir.Number) ([]bool, error)) error {
	rows := tabular.NewMailboxReader(in, maxUpholdBytes)
	var kept []byte
	for count := 0; ; {
		numbers, terminated, err := readNumbers(rows)
		if err != nil || len(numbers) == 0 {
			return err
		}
		if count += len(numbers); count > maxUpholdRows {
			return tabular.ErrTooLarge
		}
		gone, err := optedOut(ctx, numbers)
		if err != nil {
			return err
		}
		if len(gone) != len(numbers) {
			return fmt.Errorf("preferences: %d results for %d numbers", len(gone), len(numbers))
		}
		kept = kept[:0]
		for i, n := range numbers {
			if gone[i] {
				continue
			}
			kept = append(append(kept, n...), ',')
			if terminated || i < len(numbers)-1 {
				kept = append(kept, '\n')
			}
		}
		if _, err := out.Write(kept); err != nil {
			return err
		}
	}
}

// readNumbers reads the next batch of numbers, and reports whether the last of its rows had a line ending. It returns
// no numbers at the end of the file.
func readNumbers(rows *tabular.Reader) (numbers []fhir.Number, terminated bool, err error) {
	for len(numbers) < upholdBatch {
		row, err := rows.Next()
		switch {
		case err == io.EOF:
			return numbers, terminated, nil
		case errors.Is(err, tabular.ErrNotCSV):
			return nil, false, ErrInvalidRows
		case err != nil:
			return nil, false, err
		}
		// Empty columns are ignored. So is a comma inside the quotes, which a spreadsheet writes for the cell "9000000009,".
		text := tabular.Code(strings.Trim(strings.Join(row.Cells, ","), ",; \t"))
		number, err := tabular.NHSNumber(text)
		if err != nil || strings.Contains(text, ",") { // the digits of several cells are not one number
			return nil, false, ErrInvalidRows
		}
		numbers, terminated = append(numbers, number), row.Terminated
	}
	return numbers, terminated, nil
}
