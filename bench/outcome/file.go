package outcome

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxFileBytes limits a result file. An hour's timeline takes a few hundred kilobytes.
const maxFileBytes = 256 << 20

// ErrFormat means that a file is malformed or has an unsupported version.
var ErrFormat = errors.New("the file has no valid benchmark results")

// Write writes the run as JSON.
func (r Run) Write(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", " ")
	return e.Encode(r.forFile())
}

// forFile returns the run with the fields that only files have.
func (r Run) forFile() Run {
	waits, _ := r.Waits()
	r.Format, r.WaitedShare = Format, waits.Share()
	return r
}

// linePrefix precedes the results in a log.
const linePrefix = "results: "

// WriteLine writes the run as one line, which ReadFile finds among the other lines of a log.
func (r Run) WriteLine(w io.Writer) error {
	text, err := json.Marshal(r.forFile())
	if err == nil {
		_, err = fmt.Fprintf(w, "%s%s\n", linePrefix, text)
	}
	return err
}

// read parses the output of Write or a log with the output of WriteLine, or returns ErrFormat.
func read(from io.Reader) (r Run, err error) {
	// PowerShell saves redirected output as UTF-16.
	text, err := io.ReadAll(transform.NewReader(io.LimitReader(from, maxFileBytes), unicode.BOMOverride(transform.Nop)))
	if err != nil {
		return Run{}, err
	}
	marker := []byte(linePrefix + `{"format":`)
	if n := bytes.Count(text, marker); n > 1 {
		return Run{}, fmt.Errorf("%w: it has the output of %d runs; save each in its own file", ErrFormat, n)
	} else if n == 1 {
		text = text[bytes.Index(text, marker)+len(linePrefix):]
	} else if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return Run{}, fmt.Errorf("%w: the run has not ended, has failed, or had no --json", ErrFormat)
	}
	if err := json.NewDecoder(bytes.NewReader(text)).Decode(&r); err != nil {
		return Run{}, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if err := r.validate(); err != nil {
		return Run{}, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return r, nil
}

func (r Run) validate() error {
	switch g := r.Generator; {
	case r.Format != Format:
		return fmt.Errorf("its format is %d, not %d", r.Format, Format)
	case g != nil && (g.Index < 0 || g.Index >= g.Count || g.Count > MaxGenerators):
		return fmt.Errorf("there is no generator %d of %d", g.Index, g.Count)
	case r.Seconds() < 0:
		return errors.New("its length is negative")
	}
	return nil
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
