package outcome

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

// maxFileBytes limits a result file. An hour's timeline takes a few hundred kilobytes.
const maxFileBytes = 256 << 20

// ErrFormat means that a file is malformed or has an unsupported version.
var ErrFormat = errors.New("outcome: the file does not hold a run of this form")

// Write writes the run as JSON.
func (r Run) Write(w io.Writer) error {
	r.Format = Format
	e := json.NewEncoder(w)
	e.SetIndent("", " ")
	return e.Encode(r)
}

// read parses the output of Write, or returns ErrFormat.
func read(from io.Reader) (r Run, err error) {
	if err := json.NewDecoder(io.LimitReader(from, maxFileBytes)).Decode(&r); err != nil {
		return Run{}, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if r.Format != Format {
		return Run{}, fmt.Errorf("%w: it says form %d, not %d", ErrFormat, r.Format, Format)
	}
	return r, nil
}

// ReadFile reads a run from a file.
func ReadFile(name string) (Run, error) {
	f, err := os.Open(name)
	if err != nil {
		return Run{}, err
	}
	defer f.Close()
	r, err := read(f)
	if err != nil {
		return Run{}, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}
