package load

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrOtherInput is returned when a checkpoint was made for another input.
var ErrOtherInput = errors.New("load: the checkpoint is of another input")

// headBytes is the length of the prefix that identifies an input.
const headBytes = 4096

// checkpointFormat is the only supported version of the file.
const checkpointFormat = 1

// Checkpoint records that all lines up to Line, which ends at Offset, are complete. The zero value is the start.
type Checkpoint struct {
	Format int `json:"format"`
	// Offset counts bytes, Line lines from 1.
	Offset int64 `json:"offset"`
	Line   int64 `json:"line"`
	// Loaded and Bad count the lines up to here.
	Loaded int64 `json:"loaded"`
	Bad    int64 `json:"bad"`
	// Vaccinations is the part of Loaded that is vaccinations.
	Vaccinations int64 `json:"vaccinations,omitempty"`
	// Others, AccessesLeftOut and Effects are as in Summary.
	Others          int64   `json:"others,omitempty"`
	AccessesLeftOut int64   `json:"accessesLeftOut,omitempty"`
	Effects         Effects `json:"effects,omitzero"`
	// Head is the SHA-256 of the input's first HeadBytes bytes.
	HeadBytes int    `json:"headBytes"`
	Head      string `json:"head"`
}

// readCheckpoint reads a checkpoint. A missing file gives the zero value.
func readCheckpoint(path string) (Checkpoint, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Checkpoint{}, nil
	}
	if err != nil {
		return Checkpoint{}, fmt.Errorf("load: checkpoint: %w", err)
	}
	var c Checkpoint
	if err := json.Unmarshal(text, &c); err != nil {
		return Checkpoint{}, fmt.Errorf("load: checkpoint %s: %w", path, err)
	}
	if c.Format != checkpointFormat || c.Offset < 0 || c.Line < 0 || c.HeadBytes < 0 || c.HeadBytes > headBytes {
		return Checkpoint{}, fmt.Errorf("load: checkpoint %s: not one of this build", path)
	}
	return c, nil
}

// write replaces the file atomically. It does not sync, because an older checkpoint only causes lines to be resent.
func (c Checkpoint) write(path string) error {
	c.Format = checkpointFormat
	text, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("load: checkpoint: %w", err)
	}
	temporary := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
	if err := os.WriteFile(temporary, append(text, '\n'), 0o600); err != nil {
		return fmt.Errorf("load: checkpoint: %w", err)
	}
	if err := os.Rename(temporary, path); err != nil {
		return fmt.Errorf("load: checkpoint: %w", err)
	}
	return nil
}

// linesFrom returns the input after the checkpoint, and the checkpoint with this input's hash. It returns ErrOtherInput
// on a mismatch, because silently restarting could load the wrong file. skip receives the lines before the
// checkpoint.
func linesFrom(r io.Reader, o Options, from Checkpoint, skip func(line)) (lineSource, Checkpoint, error) {
	input := bufio.NewReaderSize(r, 1<<18)
	head, err := input.Peek(headBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, from, fmt.Errorf("load: input: %w", err)
	}
	if from.Offset > 0 && (len(head) < from.HeadBytes || hashOf(head[:from.HeadBytes]) != from.Head) {
		return nil, from, ErrOtherInput
	}
	from.HeadBytes, from.Head = len(head), hashOf(head)
	if o.Split != nil {
		return &recordReader{record: o.Split(input), limit: o.LineBytes, from: from.Offset, skip: skip}, from, nil
	}
	lines := &lineReader{input: input, limit: o.LineBytes}
	for lines.offset < from.Offset {
		text, _, err := lines.read()
		if errors.Is(err, io.EOF) {
			return nil, from, ErrOtherInput
		}
		if err != nil {
			return nil, from, fmt.Errorf("load: input: %w", err)
		}
		skip(line{number: lines.number, text: text})
	}
	return lines, from, nil
}

func hashOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
