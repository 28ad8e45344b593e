package peoplefile

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"vertebra/api"
	"vertebra/bench/load"
	"vertebra/cmd/vertebra/textfile"
)

// Options decide what a file does not say itself.
type Options struct {
	// Dates is the order of day, month and year in a table; empty is what its dates show.
	Dates DateOrder
	// Encoding is that of the text, by a name that browsers know; empty is UTF-8 or UTF-16.
	Encoding string
	// Columns name columns of a table anew, each as "its name=a name that is known", or "its name=" to leave it out.
	Columns []string
	// TestNumbers gives a test number to each Patient without an NHS number.
	TestNumbers bool
}

// File is a file of people.
type File struct {
	// Text is the file as UTF-8, for load.Run together with Split.
	Text  *bufio.Reader
	Split load.Splitter
	// Prepare is for load.Run too; nil sends everybody as the file has them.
	Prepare func([]byte) ([]byte, error)
	// Form says how it is read, Packed whether its length is another than that of Text.
	Form   string
	Packed bool
	// Columns are those of a table.
	Columns []Column
	// open: nothing says how the text is encoded, so it is taken for UTF-8.
	open bool
	// passed is what was passed over up to now.
	passed passed
	// table is nil unless the file is a table.
	table *table
}

// sampleBytes is how much of a file is looked at before anything is read.
const sampleBytes = 1 << 18

// Open finds out what r is. It waits for the first 4 KiB, of a table for more.
func Open(r io.Reader, o Options) (*File, error) {
	f := &File{}
	if o.TestNumbers {
		f.Prepare = f.number
	}
	raw, packed, err := unpack(r)
	if err != nil {
		return nil, err
	}
	f.Packed = packed
	start, err := look(raw)
	if err != nil {
		return nil, err
	}
	if err := binaryKind(start); err != nil {
		return nil, err
	}
	var text io.Reader
	e, err := htmlindex.Get(cmp.Or(o.Encoding, "utf-8"))
	if err != nil {
		return nil, fmt.Errorf("--encoding: %q is no encoding such as windows-1252", o.Encoding)
	}
	if e != unicode.UTF8 { // whose decoder would hide what is damaged
		text, f.Packed = transform.NewReader(raw, e.NewDecoder()), true
	} else {
		f.open = !textfile.IsUTF16(start)
		f.Packed = f.Packed || !f.open
		if text, err = textfile.NewReader(raw); err != nil {
			return nil, err
		}
	}
	f.Text = bufio.NewReaderSize(text, sampleBytes)
	return f, f.recognise(o)
}

// unpack undoes gzip, as often as it was done.
func unpack(r io.Reader) (raw *bufio.Reader, packed bool, err error) {
	raw = bufio.NewReaderSize(r, sampleBytes)
	for {
		start, err := look(raw)
		if err != nil {
			return nil, packed, err
		}
		if len(start) < 2 || start[0] != 0x1f || start[1] != 0x8b {
			return raw, packed, nil
		}
		unpacked, err := gzip.NewReader(raw)
		if err != nil {
			return nil, packed, fmt.Errorf("gzip: %w", err)
		}
		raw, packed = bufio.NewReaderSize(&unpacking{unpacked}, sampleBytes), true
	}
}

// unpacking names the archive in its errors: to be cut off is its usual fault.
type unpacking struct{ *gzip.Reader }

// Read implements io.Reader.
func (u *unpacking) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the gzip file was cut off: fetch or copy it again")
	} else if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("the gzip file is damaged: %w", err)
	}
	return n, err
}

// look returns what is there of the beginning, at least 4 KiB of a file that has as much.
func look(r *bufio.Reader) ([]byte, error) {
	if _, err := r.Peek(4096); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return r.Peek(r.Buffered())
}

// number gives a test number to a Patient without one.
func (f *File) number(text []byte) ([]byte, error) {
	numbered, given, err := api.WithTestNumber(text)
	if given {
		f.passed.numbered++
	}
	return numbered, err
}
