package textlines

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// MaxLineBytes is the limit for a line in UTF-8, not counting the white space around it.
const MaxLineBytes = 64 << 10

const (
	// windowBytes is how far a Reader looks for the end of a line. It holds the longest line in UTF-16 with a byte order
	// mark. Stored positions depend on it.
	windowBytes = 2*MaxLineBytes + 8
	// endingBytes is the length of the longest line ending, CR CR LF in UTF-16.
	endingBytes = 6

	byteOrderMark = "\ufeff"
	// endOfFileMark is the Ctrl-Z that the Windows command "copy" appends when it joins files.
	endOfFileMark = "\x1a"
)

// Encoding is the character encoding of a file. The values are stored.
type Encoding string

// The supported encodings.
const (
	UTF8    Encoding = ""
	UTF16LE Encoding = "utf-16le"
	UTF16BE Encoding = "utf-16be"
)

// Detect returns the encoding of a file from its first two bytes. Without a byte order mark, UTF-16 is recognised by
// the zero byte in its first character: text in UTF-8 has no zero bytes.
func Detect(start []byte) Encoding {
	if len(start) < 2 {
		return UTF8
	}
	switch first, second := start[0], start[1]; {
	case first == 0xff && second == 0xfe, first != 0 && second == 0:
		return UTF16LE
	case first == 0xfe && second == 0xff, first == 0 && second != 0:
		return UTF16BE
	}
	return UTF8
}

// Position is the point in a file at which a Reader continues. It is stored as JSON.
type Position struct {
	Encoding Encoding `json:"encoding,omitempty"`
	// Offset counts the bytes of the file before decoding.
	Offset int64 `json:"offset,omitempty"`
	// Line counts the lines that have begun, including blank ones.
	Line int64 `json:"line,omitempty"`
	// Skipping is set in the middle of a line that is too long.
	Skipping bool `json:"skipping,omitempty"`
}

// Line is one line of a file.
type Line struct {
	// Text is the line in UTF-8, without a byte order mark or line ending. It is valid until the next call of Next.
	// Invalid UTF-8 is passed through, and invalid UTF-16 becomes U+FFFD.
	Text []byte
	// EndingLength is the number of characters in the line ending. It is 0 for a last line without one.
	EndingLength int
	// TooLong is set for a line of more than MaxLineBytes. Text is then empty.
	TooLong bool
}

// Reader reads the lines of a text file.
type Reader struct {
	in *bufio.Reader
	at Position
	// err is the error that ended the input. It is returned once the buffer holds no complete line.
	err error
}

// Open returns a Reader for a file that is read from its beginning.
func Open(file io.Reader) *Reader {
	r := Resume(file, Position{})
	r.at.Encoding = Detect(r.fill(2))
	return r
}

// OpenUTF8 returns a Reader for text that is in UTF-8 already.
func OpenUTF8(text io.Reader) *Reader { return Resume(text, Position{}) }

// Resume returns a Reader that continues at a position. rest must begin at the position's offset.
func Resume(rest io.Reader, at Position) *Reader {
	return &Reader{in: bufio.NewReaderSize(rest, windowBytes+endingBytes), at: at}
}

// Position returns the point at which the next call of Next begins.
func (r *Reader) Position() Position { return r.at }

// Next returns the next line, which may be blank. At the end of the file it returns io.EOF. Any other error comes from
// the underlying reader, and the incomplete line before it is dropped.
//
// One call does a bounded amount of work, so the rest of a very long line is skipped by later calls, which return
// empty lines.
func (r *Reader) Next() (Line, error) {
	raw, ending, err := r.split()
	if err != nil {
		return Line{}, err
	}
	size := len(raw) + ending*r.unitBytes()
	_, _ = r.in.Discard(size) // these bytes are buffered
	cut, skipped := ending == 0 && len(raw) == windowBytes, r.at.Skipping
	r.at.Offset, r.at.Skipping = r.at.Offset+int64(size), cut
	if skipped {
		return Line{}, nil
	}
	r.at.Line++
	if cut {
		return Line{TooLong: true}, nil
	}
	// Files that were joined have a byte order mark before later lines too.
	text := bytes.TrimPrefix(r.decode(raw), []byte(byteOrderMark))
	if ending == 0 {
		text = bytes.TrimSuffix(text, []byte(endOfFileMark))
	}
	if len(text) > MaxLineBytes && len(bytes.TrimSpace(text)) > MaxLineBytes {
		return Line{TooLong: true}, nil
	}
	return Line{Text: text, EndingLength: ending}, nil
}

// split returns the undecoded bytes of the next line, at most windowBytes, and the number of characters in its ending.
func (r *Reader) split() (raw []byte, ending int, err error) {
	unit := r.unitBytes()
	for scanned := 0; ; {
		data := r.fill(scanned + unit)
		window := data[:min(len(data), windowBytes)]
		if at := r.indexEnding(window, scanned); at >= 0 {
			if r.character(data, at) == '\n' {
				return data[:at], 1, nil
			}
			data = r.fill(at + 3*unit)
			switch second := r.character(data, at+unit); {
			case second == '\n':
				return data[:at], 2, nil
			case second == '\r' && r.character(data, at+2*unit) == '\n': // CR LF that was converted a second time
				return data[:at], 3, nil
			case len(data) < at+3*unit && r.err != io.EOF: // the ending may be incomplete
				return nil, 0, r.err
			}
			return data[:at], 1, nil
		}
		switch {
		case len(window) == windowBytes, r.err == io.EOF && len(window) > 0:
			return window, 0, nil
		case r.err != nil:
			return nil, 0, r.err
		}
		scanned = len(window) - len(window)%unit
	}
}

// fill returns all buffered bytes, after reading until there are at least n or the input ends.
func (r *Reader) fill(n int) []byte {
	if r.err == nil {
		_, r.err = r.in.Peek(n)
	}
	data, _ := r.in.Peek(r.in.Buffered())
	return data
}

// indexEnding returns the offset of the first CR or LF at or after from, or -1.
func (r *Reader) indexEnding(data []byte, from int) int {
	if r.at.Encoding != UTF8 {
		for at := from; at+1 < len(data); at += 2 {
			if c := r.character(data, at); c == '\n' || c == '\r' {
				return at
			}
		}
		return -1
	}
	// IndexByte is far faster than IndexAny. Short steps keep it from scanning the whole buffer for each line of a file
	// that has no LF.
	const step = 1 << 10
	for ; from < len(data); from += step {
		part := data[from:min(from+step, len(data))]
		lf := bytes.IndexByte(part, '\n')
		if lf >= 0 {
			part = part[:lf]
		}
		if cr := bytes.IndexByte(part, '\r'); cr >= 0 {
			return from + cr
		} else if lf >= 0 {
			return from + lf
		}
	}
	return -1
}

// unitBytes returns the size of a code unit of the file's encoding.
func (r *Reader) unitBytes() int {
	if r.at.Encoding == UTF8 {
		return 1
	}
	return 2
}

// character returns the code unit at an offset, or -1 beyond the end of the data.
func (r *Reader) character(data []byte, at int) rune {
	switch {
	case at+r.unitBytes() > len(data):
		return -1
	case r.at.Encoding == UTF16LE:
		return rune(data[at]) | rune(data[at+1])<<8
	case r.at.Encoding == UTF16BE:
		return rune(data[at])<<8 | rune(data[at+1])
	}
	return rune(data[at])
}

func (r *Reader) decode(raw []byte) []byte {
	if r.at.Encoding == UTF8 || len(raw) == 0 {
		return raw
	}
	order := unicode.LittleEndian
	if r.at.Encoding == UTF16BE {
		order = unicode.BigEndian
	}
	text, _ := unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Bytes(raw) // it replaces what it cannot decode
	return text
}
