package load

import (
	"bufio"
	"bytes"
	"fmt"
)

// Record is the equivalent of a line in a format other than NDJSON.
type Record struct {
	// Line is the record's first line, from 1. Entry is its position if records can share a line, and otherwise 0.
	Line, Entry int64
	// End is the input offset after the record. It must be unique.
	End int64
	// Either Text holds the JSON, or Fault describes an error without quoting the input.
	Text  []byte
	Fault string
}

// Splitter reads an input of another form than NDJSON: next returns one record after the other, and io.EOF at the end.
type Splitter func(input *bufio.Reader) (next func() (Record, error))

// recordReader makes lines of records.
type recordReader struct {
	record func() (Record, error)
	limit  int
	// from is the offset at which to resume. Earlier records are parsed and skipped, since a splitter cannot seek.
	from int64
	// skip receives those records.
	skip func(line)
}

func (r *recordReader) next() (line, error) {
	for {
		record, err := r.record()
		if err != nil {
			return line{}, err
		}
		if record.End <= r.from {
			r.skip(line{number: record.Line, entry: record.Entry, text: record.Text})
			continue
		}
		l := line{number: record.Line, entry: record.Entry, end: record.End, fault: record.Fault}
		text := bytes.TrimSpace(record.Text)
		switch {
		case l.fault != "":
		case len(text) > r.limit:
			l.fault = fmt.Sprintf("over %d bytes", r.limit)
		default:
			if l.fault = faultOf(text); l.fault == "" {
				l.text, l.subject = text, subjectOf(text)
			}
		}
		return l, nil
	}
}
