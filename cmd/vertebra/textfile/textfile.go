package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"

	"vertebra/api/framework/textlines"
)

// MaxBytes limits the size of the text that [Read] and [ReadAll] return.
const MaxBytes = 1 << 20

// Errors from [Read] and [ReadAll]. None includes the file's content.
var (
	ErrNotText   = errors.New("is not UTF-8 or UTF-16 text: save it as UTF-8")
	ErrZeroBytes = errors.New("has zero bytes, so it is not text, or is UTF-16 without a byte order mark: save it as UTF-8")
	ErrTooLarge  = fmt.Errorf("is over %d bytes", MaxBytes)
)

// Read reads a whole file. Its errors name the file.
func Read(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() // nothing was written
	text, err := ReadAll(file)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return text, nil
}

// ReadAll reads all of r as UTF-8. It returns [ErrNotText], [ErrZeroBytes] or [ErrTooLarge] for unsuitable input.
func ReadAll(r io.Reader) ([]byte, error) {
	raw := bufio.NewReader(r)
	start, err := raw.Peek(2)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	wide := IsUTF16(start)
	text, err := io.ReadAll(io.LimitReader(NewReader(raw), MaxBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > MaxBytes:
		return nil, ErrTooLarge
	case bytes.IndexByte(text, 0) >= 0:
		return nil, ErrZeroBytes
	// The UTF-16 decoder replaces invalid input with U+FFFD.
	case !utf8.Valid(text), wide && bytes.ContainsRune(text, utf8.RuneError):
		return nil, ErrNotText
	}
	return text, nil
}

// NewReader returns a reader that converts r, of any length, to UTF-8 without a byte order mark. UTF-8 input is passed
// through unvalidated.
func NewReader(r io.Reader) io.Reader { return textlines.Decode(r, encoding.Nop) }

// IsUTF16 reports whether a file begins with the byte order mark of UTF-16.
func IsUTF16(start []byte) bool {
	return bytes.HasPrefix(start, []byte("\xff\xfe")) || bytes.HasPrefix(start, []byte("\xfe\xff"))
}

// CheckTableStart returns an error, which does not name the file, if the beginning of a text shows that it is no table.
func CheckTableStart(text *bufio.Reader) error {
	start, _ := text.Peek(512) // the next read meets the same error
	switch {
	case bytes.HasPrefix(start, []byte("PK\x03\x04")):
		return errors.New("the file is a ZIP archive or an Excel workbook: unpack it, or save it as CSV UTF-8")
	case bytes.IndexByte(start, 0) >= 0:
		return fmt.Errorf("the file %w", ErrZeroBytes)
	}
	return nil
}

// FirstInvalidLine returns the number of the first line of a text that is not UTF-8, or 0 if there is none.
func FirstInvalidLine(text io.Reader) (int64, error) {
	lines := textlines.OpenUTF8(text)
	for {
		line, err := lines.Next()
		switch {
		case errors.Is(err, io.EOF):
			return 0, nil
		case err != nil:
			return 0, err
		case !utf8.Valid(line.Text):
			return lines.Position().Line, nil
		}
	}
}

// Lines splits text into lines and trims the white space around each.
func Lines(text []byte) []string {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	return lines
}
