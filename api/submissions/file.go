package submissions

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// The limits of a file, once it is unpacked.
const (
	maxLines     = 10_000_000
	maxFileBytes = 10 << 30
	maxLineBytes = 64 << 10
	// maxLayers of gzip: a client may pack a message whose file is packed already.
	maxLayers = 2
)

// The encodings beside UTF-8.
const (
	utf16LE = "utf-16le"
	utf16BE = "utf-16be"
)

const byteOrderMark = "\xef\xbb\xbf"

// place is where reading goes on in a file.
type place struct {
	Checkpoints []checkpoint `json:"checkpoints,omitempty"`
	Encoding    string       `json:"encoding,omitempty"`
	Offset      int64        `json:"offset,omitempty"`
	// Line is how many lines have begun, empty ones too. Skipping: the last of them is too long, and has not ended.
	Line     int64 `json:"line,omitempty"`
	Skipping bool  `json:"skipping,omitempty"`
}

// beginning looks at how a file is packed and encoded, whatever its message says of that.
func beginning(stored func(int64) io.Reader) (at place, err error) {
	for {
		in, err := openStream(stored, at.Checkpoints, 0)
		if err != nil {
			return at, err
		}
		first, err := bufio.NewReaderSize(in, 16).Peek(2)
		switch {
		case err == io.EOF:
		case err != nil:
			return at, err
		case string(first) == "\x1f\x8b" && len(at.Checkpoints) < maxLayers:
			at.Checkpoints = append(at.Checkpoints, checkpoint{})
			continue
		case string(first) == "\xff\xfe", string(first) == "{\x00":
			at.Encoding = utf16LE
		case string(first) == "\xfe\xff", string(first) == "\x00{":
			at.Encoding = utf16BE
		}
		return at, nil
	}
}

// file reads lines from a place on.
type file struct {
	at     place
	stream stream
	in     *bufio.Reader
	// wide holds a line of UTF-16.
	wide []byte
}

// bufferBytes holds the longest line in UTF-16, with a byte order mark and its end.
const bufferBytes = 2*maxLineBytes + 8

func openFile(stored func(int64) io.Reader, at place) (*file, error) {
	s, err := openStream(stored, at.Checkpoints, at.Offset)
	return &file{at: at, stream: s, in: bufio.NewReaderSize(s, bufferBytes)}, err
}

// place is where the next call of next reads.
func (f *file) place() place {
	f.at.Checkpoints = f.stream.checkpoints(f.at.Offset)
	return f.at
}

// next reads at most bufferBytes, and returns a line in UTF-8 that is good until the next call. It is empty for a blank line and
// for all of one that is too long, whose beginning has tooLong set. The errors are io.EOF, errDamaged and those of the message.
func (f *file) next() (text []byte, tooLong bool, err error) {
	if f.at.Encoding == "" {
		text, err = f.in.ReadSlice('\n')
	} else {
		text, err = f.readWide()
	}
	cut, skipped := errors.Is(err, bufio.ErrBufferFull), f.at.Skipping
	if err != nil && !cut && (err != io.EOF || len(text) == 0) {
		return nil, false, err
	}
	f.at.Offset, f.at.Skipping = f.at.Offset+int64(len(text)), cut
	if skipped {
		return nil, false, nil
	}
	f.at.Line++
	if f.at.Encoding != "" {
		order := unicode.LittleEndian
		if f.at.Encoding == utf16BE {
			order = unicode.BigEndian
		}
		text, _ = unicode.UTF16(order, unicode.IgnoreBOM).NewDecoder().Bytes(text) // it replaces what it cannot decode
	}
	// Files that were joined have a mark in front of later lines too.
	if text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte(byteOrderMark))); cut || len(text) > maxLineBytes {
		return nil, true, nil
	}
	return text, false, nil
}

// readWide is ReadSlice for UTF-16.
func (f *file) readWide() ([]byte, error) {
	end := "\n\x00"
	if f.at.Encoding == utf16BE {
		end = "\x00\n"
	}
	for f.wide = f.wide[:0]; len(f.wide) < bufferBytes; {
		b, err := f.in.ReadByte()
		if err != nil {
			return f.wide, err
		}
		if f.wide = append(f.wide, b); len(f.wide)%2 == 0 && string(f.wide[len(f.wide)-2:]) == end {
			return f.wide, nil
		}
	}
	return f.wide, bufio.ErrBufferFull
}
