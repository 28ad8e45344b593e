package peoplefile

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"vertebra/api/fhir"
	"vertebra/api/framework/tabular"
	"vertebra/api/framework/textlines"
	"vertebra/api/load"
	"vertebra/api/services/demographics"
	"vertebra/cmd/vertebra/textfile"
)

// Options resolves ambiguities in a file.
type Options struct {
	// Dates is the order of day, month and year in a table. If empty, it is inferred from the dates.
	Dates tabular.DateOrder
	// Encoding is a WHATWG encoding name. The default is UTF-8, and a byte order mark overrides it.
	Encoding string
	// Columns maps table columns to fields. Each entry is "column=field", or "column=" to ignore the column.
	Columns []string
	// TestNumbers gives a test number to each Patient without an NHS number.
	TestNumbers bool
	// Rereadable means that File.Survey will check the whole file before it is loaded.
	Rereadable bool
}

// File is an open patient file.
type File struct {
	// Text is the content as UTF-8. Pass it to load.Run together with Split.
	Text  *bufio.Reader
	Split load.Splitter
	// If set, Prepare transforms each record; see load.Options.
	Prepare func([]byte) ([]byte, error)
	// Format describes the detected format. Transformed is true if the file is compressed or transcoded, so that its offsets
	// differ from those of Text.
	Format      string
	Transformed bool
	// Columns is set only for a table.
	Columns []Column
	// Stated names the fields that a table's rows change. It is nil for a file of whole records.
	Stated []string
	// assumedUTF8 is true if UTF-8 was assumed because nothing indicates another encoding.
	assumedUTF8 bool
	// counts counts the content skipped so far.
	counts skipCounts
	// table is nil unless the file is a table.
	table *table
	// options are those with which the file was opened.
	options Options
	// repeats has the outlines of the last lines for each NHS number that has several.
	repeats map[fhir.Number][]demographics.LineOutline
}

// sampleBytes is the maximum number of bytes examined to detect the format.
const sampleBytes = 1 << 18

// Open detects the format of r. It blocks until the first 4 KiB are available, or more for a table or a file that
// cannot be read again.
func Open(r io.Reader, o Options) (*File, error) {
	f := &File{options: o}
	if o.TestNumbers {
		f.Prepare = f.number
	}
	raw, packed, err := decompress(r)
	if err != nil {
		return nil, err
	}
	start, err := peekStart(raw)
	if err != nil {
		return nil, err
	}
	if err := binaryKind(start); err != nil {
		return nil, err
	}
	e, err := htmlindex.Get(cmp.Or(o.Encoding, "utf-8"))
	if err != nil {
		return nil, fmt.Errorf("--encoding: %q is not a known encoding such as windows-1252", o.Encoding)
	}
	if e == unicode.UTF8 {
		e = encoding.Nop // the UTF-8 decoder would hide invalid bytes
	}
	f.assumedUTF8 = e == encoding.Nop && !textfile.IsUTF16(start)
	f.Transformed = packed || !f.assumedUTF8
	f.Text = bufio.NewReaderSize(textlines.Decode(raw, e), sampleBytes)
	if err := f.recognise(o); err != nil {
		return f, err
	}
	if o.Rereadable {
		return f, nil
	}
	return f, f.surveyStart()
}

// maxGzipLayers limits nested compression. Each layer needs its own buffers, and a gzip file can decompress to itself.
const maxGzipLayers = 8

// decompress removes up to maxGzipLayers layers of gzip compression, and fails if there are more.
func decompress(r io.Reader) (raw *bufio.Reader, packed bool, err error) {
	raw = bufio.NewReaderSize(r, sampleBytes)
	for layers := 0; ; layers++ {
		start, err := peekStart(raw)
		if err != nil {
			return nil, packed, err
		}
		if len(start) < 2 || start[0] != 0x1f || start[1] != 0x8b {
			return raw, packed, nil
		}
		if layers == maxGzipLayers {
			return nil, packed, fmt.Errorf("gzip: the file is compressed more than %d times", maxGzipLayers)
		}
		unpacked, err := gzip.NewReader(raw)
		if err != nil {
			return nil, packed, fmt.Errorf("gzip: %w", err)
		}
		raw, packed = bufio.NewReaderSize(&gzipReader{unpacked}, sampleBytes), true
	}
}

// gzipReader is a gzip reader whose errors distinguish a truncated file from a corrupt one.
type gzipReader struct{ *gzip.Reader }

// Read implements io.Reader.
func (u *gzipReader) Read(p []byte) (int, error) {
	n, err := u.Reader.Read(p)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errors.New("the gzip file was cut off: fetch or copy it again")
	} else if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("the gzip file is damaged: %w", err)
	}
	return n, err
}

// peekStart returns the buffered input without consuming it: at least 4 KiB, unless the file is shorter.
func peekStart(r *bufio.Reader) ([]byte, error) {
	if _, err := r.Peek(4096); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return r.Peek(r.Buffered())
}

// number gives a test number to a Patient without one.
func (f *File) number(text []byte) ([]byte, error) {
	numbered, given, err := demographics.WithTestNumber(text)
	if given {
		f.counts.numbered++
	}
	return numbered, err
}
