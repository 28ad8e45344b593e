package peoplefile

import (
	"fmt"
	"io"

	"vertebra/cmd/vertebra/textfile"
)

// CheckEncoding reads a table again from its beginning and returns an error if it is not UTF-8. Excel's default CSV
// encoding differs only at accented letters, which may first occur beyond the part that [Open] has seen. Those patients
// would otherwise be skipped.
func (f *File) CheckEncoding(r io.Reader) error {
	if !f.assumedUTF8 || f.Columns == nil {
		return nil
	}
	raw, _, err := decompress(r)
	if err != nil {
		return err
	}
	return checkUTF8(raw)
}

// checkUTF8 rejects a table that has a line in another encoding.
func checkUTF8(table io.Reader) error {
	line, err := textfile.FirstInvalidLine(table)
	if err != nil {
		return err
	}
	if line == 0 {
		return nil
	}
	return &KindError{fmt.Sprintf("a table whose line %d is not in UTF-8", line),
		"use --encoding windows-1252 if Excel or another program on Windows wrote it, or save it as CSV UTF-8"}
}
