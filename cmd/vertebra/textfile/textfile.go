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

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"vertebra/api/framework/textlines"
)

// MaxBytes limits the size of the text that [Read] and [ReadAll] return.
const MaxBytes = 1 << 20

// Errors from [Read] and [ReadAll]. Neither includes the file's content.
var (
	ErrNotText  = errors.New("is not UTF-8 or UTF-16 text: save it as UTF-8")
	ErrTooLarge = fmt.Errorf("is over %d bytes", MaxBytes)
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

// ReadAll reads all of r as UTF-8. It returns [ErrNotText] or [ErrTooLarge] for unsuitable input.
func ReadAll(r io.Reader) ([]byte, error) {
	from, wide, err := open(r)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(from, MaxBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > MaxBytes:
		return nil, ErrTooLarge
	// The UTF-16 decoder replaces invalid input with U+FFFD.
	case !utf8.Valid(text), bytes.IndexByte(text, 0) >= 0, wide && bytes.ContainsRune(text, utf8.RuneError):
		return nil, ErrNotText
	}
	return text, nil
}

// NewReader returns a reader that converts r, of any length, to UTF-8 without a byte order mark. UTF-8 input is passed
// through unvalidated. NewReader blocks until the first bytes are available.
func NewReader(r io.Reader) (io.Reader, error) {
	text, _, err := open(r)
	return text, err
}

const mark = "\ufeff"

// open detects the encoding of r and returns a UTF-8 reader. wide is true for UTF-16.
func open(r io.Reader) (text io.Reader, wide bool, err error) {
	from := bufio.NewReader(r)
	start, err := from.Peek(len(mark))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, false, err
	}
	if string(start) == mark {
		_, err := from.Discard(len(mark))
		return from, false, err
	}
	order := unicode.BigEndian
	switch textlines.Detect(start) {
	case textlines.UTF8:
		return from, false, nil
	case textlines.UTF16LE:
		order = unicode.LittleEndian
	}
	return transform.NewReader(from, unicode.UTF16(order, unicode.UseBOM).NewDecoder()), true, nil
}

// IsUTF16 reports whether a file that begins with start is in UTF-16.
func IsUTF16(start []byte) bool { return textlines.Detect(start) != textlines.UTF8 }

// ZipSignature begins a ZIP archive, and so also an Excel workbook.
const ZipSignature = "PK\x03\x04"

// Lines splits text into lines and trims the white space around each.
func Lines(text []byte) []string {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
	for i, line := range lines {
		lines[i] = strings.TrimSpace(line)
	}
	return lines
}
