package outcome

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

// maxFileBytes bounds a file that is read: a histogram has some kilobytes, an hour's
// timeline some hundred.
const maxFileBytes = 256 << 20

// ErrFormat is a file of another form, or none of a run's at all.
var ErrFormat = errors.New("outcome: the file does not hold a run of this form")

// Write writes the run as JSON.
func (r Run) Write(w io.Writer) error {
	r.Format = Format
	e := json.NewEncoder(w)
	e.SetIndent("", " ")
	return e.Encode(r)
}

// read reads what Write wrote. ErrFormat for anything else.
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
