package peoplefile

import (
	"errors"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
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
	c := encodingCounts{line: 1}
	for {
		chunk, err := raw.Peek(sampleBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if _, ended := raw.Discard(c.count(chunk, err != nil)); ended != nil {
			return ended
		}
		if err != nil {
			return c.fault()
		}
	}
}

// encodingCounts counts the non-ASCII characters in a text.
type encodingCounts struct {
	// wide counts valid UTF-8 characters. narrow counts invalid bytes that are letters in Windows-1252.
	wide, narrow int64
	// line is the current line, and first is the line of the first Windows-1252 letter.
	line, first int64
}

// count scans part and returns the number of bytes consumed. Unless last is true, it leaves an incomplete character at
// the end for the next call.
func (c *encodingCounts) count(part []byte, last bool) int {
	for i := 0; i < len(part); {
		if part[i] < utf8.RuneSelf {
			if part[i] == '\n' {
				c.line++
			}
			i++
			continue
		}
		if !last && !utf8.FullRune(part[i:]) {
			return i
		}
		r, size := utf8.DecodeRune(part[i:])
		if r != utf8.RuneError || size > 1 {
			c.wide++
		} else if r := charmap.Windows1252.DecodeByte(part[i]); unicode.IsLetter(r) || r == '’' {
			if c.narrow++; c.narrow == 1 {
				c.first = c.line
			}
		}
		i += size
	}
	return len(part)
}

// fault returns an error if the text appears to use another encoding. It accepts UTF-8 with occasional corruption,
// which affects only single rows.
func (c *encodingCounts) fault() error {
	if c.narrow <= c.wide {
		return nil
	}
	return &KindError{"a table that is not in UTF-8", fmt.Sprintf("use --encoding windows-1252 if Excel or another program on Windows wrote it, or save it as CSV UTF-8 (line %d has the first accent)", c.first)}
}
