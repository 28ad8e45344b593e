package textlines

import (
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns a reader of a file's text in UTF-8. A byte order mark selects UTF-8 or UTF-16, and is removed. A file
// without one has the encoding unmarked, for which encoding.Nop passes the bytes through.
//
// Invalid UTF-8 is passed through, and invalid UTF-16 becomes U+FFFD.
func Decode(file io.Reader, unmarked encoding.Encoding) io.Reader {
	return transform.NewReader(file, unicode.BOMOverride(unmarked.NewDecoder()))
}
