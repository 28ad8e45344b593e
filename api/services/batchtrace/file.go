package batchtrace

import (
	"bytes"
	"crypto/sha256"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/tabular"
)

// The response codes for a whole file.
const (
	fileOK           = "00"
	fileNoCSV        = "01"
	fileBadReference = "02"
	fileBadWorkflow  = "03"
	fileBadCount     = "04"
	fileTooLong      = "06"
	fileRepeats      = "08"
	fileBadTime      = "09"
)

// The limits of a file.
const (
	maxRows      = 500_000
	maxFileBytes = 512 << 20
)

const (
	referencePrefix = "MPTREQ_"
	dateLayout      = "20060102"
	timeLayout      = "20060102150405"
	// headerCells is the width of the original form's header.
	headerCells = 4
)

// survey is the result of validating a file.
type survey struct {
	Reference string `json:"reference"`
	Code      string `json:"code"`
	// Rows is the number of rows in the reply, and Offset is where the first row without a result begins.
	Rows   int    `json:"rows"`
	Offset int64  `json:"offset"`
	Layout layout `json:"layout,omitempty"`
	// If set, Separator is that of the table, which a reader would not detect from the title above it.
	Separator rune `json:"separator,omitempty"`
	// SkipsEmptyRows is false in a survey by an older release, which counted rows that have only separators.
	SkipsEmptyRows bool `json:"skipsEmptyRows,omitempty"`
}

// surveyFile reads a file until its end or its first fault. It returns an error only if reading it again may succeed.
func surveyFile(file io.Reader, workflow string, received time.Time) (s survey, err error) {
	if workflow == currentWorkflow {
		s.Reference = referencePrefix + received.UTC().Format(timeLayout)
	}
	code, err := s.read(tabular.NewMailboxReader(file, maxFileBytes), workflow)
	switch {
	case err == io.EOF, errors.Is(err, tabular.ErrNotCSV), service.IsCorruptGzip(err):
		code = fileNoCSV
	case errors.Is(err, tabular.ErrTooLarge):
		code = fileTooLong
	case err != nil:
		return survey{}, err
	}
	if code != fileOK {
		s = survey{Reference: s.Reference}
	}
	s.Code, s.SkipsEmptyRows = code, true
	return s, nil
}

// resume returns a reader of the surveyed file that begins at the first row without a result.
func (s *survey) resume(file io.Reader) (*tabular.Reader, error) {
	in := tabular.NewMailboxReader(file, maxFileBytes)
	if s.Separator != 0 {
		in.SetSeparator(s.Separator)
	}
	return in, in.Skip(s.Offset)
}

// readPastTitles returns the file's header, or its first row if it has none, and the titles above it.
func (s *survey) readPastTitles(in *tabular.Reader, workflow string) (header tabular.Row, titles []tabular.Row, err error) {
	isHeader := func(cells []string) bool {
		if workflow == currentWorkflow && parseLayout(cells) != nil {
			return true
		}
		return isOriginalHeader(cells) // in a file of the current form, it has a code of its own
	}
	detected, _ := in.Separator()
	if titles, err = in.SkipTitles(isHeader, tabular.MailboxSeparators); err != nil {
		return header, nil, err
	}
	if separator, _ := in.Separator(); separator != detected {
		s.Separator = separator
	}
	header, err = in.Next()
	return header, titles, err
}

// isOriginalHeader reports whether a row is meant as the header of the original form, even if it has a fault.
func isOriginalHeader(cells []string) bool {
	if len(cells) < headerCells {
		return false
	}
	reference, workflow := strings.TrimSpace(cells[0]), strings.TrimSpace(cells[1])
	return strings.HasPrefix(reference, referencePrefix) || workflow == originalWorkflow
}

// describesPerson reports whether a row above the header is a request rather than a title. Skipping it would leave the
// person without a result.
func (s *survey) describesPerson(row tabular.Row) bool {
	r := request{row.Cells, s.Layout}
	_, noNumber := tabular.NHSNumber(r.field(inNumber))
	hasBirth := isTime(strings.TrimSpace(r.field(inBirth)), dateLayout)
	hasName := strings.TrimSpace(r.field(inFamily)) != ""
	if noNumber == nil {
		return true
	}
	return hasBirth && hasName
}

// read checks the header, counts the rows and returns the file's code. It returns io.EOF for an empty file.
func (s *survey) read(in *tabular.Reader, workflow string) (code string, err error) {
	header, titles, err := s.readPastTitles(in, workflow)
	if err != nil {
		return "", err
	}
	s.Offset = in.Offset()
	declared := -1
	if workflow == originalWorkflow {
		declared, code = s.readHeader(header.Cells)
	} else {
		code = s.readColumnNames(header.Cells)
	}
	if code != fileOK {
		return code, nil
	}
	if slices.ContainsFunc(titles, s.describesPerson) {
		return fileNoCSV, nil
	}
	named := s.Layout
	s.Layout = named.withoutFalsePostcode(header.Cells, in.Sample())
	references := make([][16]byte, 0, max(declared, 0))
	for {
		row, err := in.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return "", err
		}
		if named.isContradictedBy(row.Cells) {
			return fileNoCSV, nil
		}
		if s.Rows++; s.Rows > maxRows {
			return fileTooLong, nil
		}
		if reference := strings.TrimSpace(request{row.Cells, s.Layout}.field(inReference)); reference != "" {
			sum := sha256.Sum256([]byte(reference))
			references = append(references, [16]byte(sum[:]))
		}
	}
	slices.SortFunc(references, func(a, b [16]byte) int { return bytes.Compare(a[:], b[:]) })
	switch {
	case workflow == originalWorkflow && declared != s.Rows:
		return fileBadCount, nil
	case len(slices.Compact(references)) != len(references):
		return fileRepeats, nil
	}
	return fileOK, nil
}

// readHeader checks the header of the original form. It returns the declared number of rows, or -1 if that is no number.
func (s *survey) readHeader(header []string) (declared int, code string) {
	if len(header) < headerCells {
		return -1, fileNoCSV
	}
	s.Reference = clip(strings.TrimSpace(header[0]))
	digits, prefixed := strings.CutPrefix(s.Reference, referencePrefix)
	count, err := strconv.ParseUint(strings.TrimSpace(header[3]), 10, 63)
	switch {
	case !prefixed || len(digits) != len(timeLayout) || !isDigits(digits):
		return -1, fileBadReference
	case strings.TrimSpace(header[1]) != originalWorkflow:
		return -1, fileBadWorkflow
	case !isTime(strings.TrimSpace(header[2]), timeLayout):
		return -1, fileBadTime
	case err != nil:
		return -1, fileOK
	case count > maxRows:
		return -1, fileTooLong
	}
	return int(count), fileOK
}

// readColumnNames checks the header of the current form.
func (s *survey) readColumnNames(header []string) (code string) {
	switch s.Layout = parseLayout(header); {
	case s.Layout != nil:
		return fileOK
	case len(header) > 1 && strings.TrimSpace(header[1]) == originalWorkflow:
		return fileBadWorkflow
	}
	return fileNoCSV
}

func isDigits(text string) bool { return strings.Trim(text, "0123456789") == "" }

// isTime reports whether text is a time in an all-digit layout. time.Parse alone would accept fractional seconds.
func isTime(text, layout string) bool {
	_, err := time.Parse(layout, text)
	return err == nil && len(text) == len(layout) && isDigits(text)
}

// appendRow appends a row of the reply.
func appendRow(to *bytes.Buffer, row ...string) {
	w := csv.NewWriter(to)
	_ = w.Write(row) // a bytes.Buffer does not fail
	w.Flush()
}
