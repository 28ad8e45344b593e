package diskfault

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"
)

// ErrFaults means that a fault specification is invalid.
var ErrFaults = errors.New("labdisk: bad faults")

// maxDelay limits Faults.FsyncDelay.
const maxDelay = time.Hour

// Faults describes a disk's faults. The zero value is a healthy disk. As JSON:
//
//	{"fsyncDelay": "200ms", "hangs": false, "writeError": "ENOSPC", "availableBytes": 1000000}
type Faults struct {
	// FsyncDelay is added to each fsync.
	FsyncDelay Duration `json:"fsyncDelay,omitempty"`
	// Hangs blocks writes until it is cleared. Reads still succeed, as if from the page cache.
	Hangs bool `json:"hangs,omitempty"`
	// ReadsHang blocks file reads until it is cleared.
	ReadsHang bool `json:"readsHang,omitempty"`
	// If set, WriteError makes writes fail with "ENOSPC" or "EIO".
	WriteError string `json:"writeError,omitempty"`
	// If set, AvailableBytes overrides the reported free space. Otherwise ENOSPC reports none.
	AvailableBytes *uint64 `json:"availableBytes,omitempty"`
}

// Duration is a time.Duration that JSON has as text, such as "200ms".
type Duration time.Duration

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(time.Duration(d).String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

// Parse parses faults from JSON. It rejects unknown fields, so that a typo cannot silently disable a fault.
func Parse(data []byte) (f Faults, err error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return Faults{}, fmt.Errorf("%w: %w", ErrFaults, err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return Faults{}, fmt.Errorf("%w: something follows the end", ErrFaults)
	}
	return f, f.Check()
}

// Check returns an error that wraps ErrFaults if a field is invalid.
func (f Faults) Check() error {
	if f.FsyncDelay < 0 || f.FsyncDelay > Duration(maxDelay) {
		return fmt.Errorf("%w: fsyncDelay is not between 0 and %v", ErrFaults, maxDelay)
	}
	if f.WriteError != "" && f.WriteErr() == nil {
		return fmt.Errorf("%w: writeError is neither ENOSPC nor EIO", ErrFaults)
	}
	return nil
}

// WriteErr returns the error that WriteError names, or nil.
func (f Faults) WriteErr() error {
	switch f.WriteError {
	case "ENOSPC":
		return syscall.ENOSPC
	case "EIO":
		return syscall.EIO
	}
	return nil
}
