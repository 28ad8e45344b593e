package labdisk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"vertebra/storage"
)

// ErrFaults means that a fault specification is invalid.
var ErrFaults = errors.New("labdisk: bad faults")

// Limits of a fault specification.
const (
	maxFileBytes = 64 << 10
	maxDelay     = time.Hour
)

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
	return f, f.check()
}

func (f Faults) check() error {
	if f.FsyncDelay < 0 || f.FsyncDelay > Duration(maxDelay) {
		return fmt.Errorf("%w: fsyncDelay is not between 0 and %v", ErrFaults, maxDelay)
	}
	if _, ok := writeError(f.WriteError); !ok {
		return fmt.Errorf("%w: writeError is neither ENOSPC nor EIO", ErrFaults)
	}
	return nil
}

func writeError(name string) (err error, ok bool) {
	switch name {
	case "":
		return nil, true
	case "ENOSPC":
		return syscall.ENOSPC, true
	case "EIO":
		return syscall.EIO, true
	}
	return nil, false
}

// Disk is a file system with injectable faults. It is safe for concurrent use.
type Disk struct {
	// FS is the file system to give to a store.
	FS     storage.FS
	sleep  func(time.Duration)
	faults atomic.Pointer[faultPeriod]
}

// faultPeriod is a period during which the faults do not change.
type faultPeriod struct {
	Faults
	over chan struct{} // closed when the period ends
}

// New wraps a file system, or the machine's if fs is nil. If sleep is set, a delayed sync calls it with the delay.
// Otherwise the sync waits until the delay has passed or Set is called.
func New(fs storage.FS, sleep func(time.Duration)) *Disk {
	if fs == nil {
		fs = vfs.Default
	}
	d := &Disk{sleep: sleep}
	d.faults.Store(&faultPeriod{over: make(chan struct{})})
	d.FS = usageFS{errorfs.Wrap(fs, errorfs.InjectorFunc(d.fault)), d}
	return d
}

// Set replaces the disk's faults.
func (d *Disk) Set(f Faults) error {
	if err := f.check(); err != nil {
		return err
	}
	close(d.faults.Swap(&faultPeriod{f, make(chan struct{})}).over)
	return nil
}

// Faults returns the current faults.
func (d *Disk) Faults() Faults { return d.faults.Load().Faults }

// delaySync waits for the FsyncDelay of the current faults.
func (d *Disk) delaySync(f *faultPeriod) {
	if d.sleep != nil {
		d.sleep(time.Duration(f.FsyncDelay))
		return
	}
	select {
	case <-time.After(time.Duration(f.FsyncDelay)):
	case <-f.over:
	}
}

// fault runs before each file operation.
func (d *Disk) fault(op errorfs.Op) error {
	f := d.faults.Load()
	for f.Hangs && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
		<-f.over
		f = d.faults.Load()
	}
	for f.ReadsHang && (op.Kind == errorfs.OpFileRead || op.Kind == errorfs.OpFileReadAt) {
		<-f.over
		f = d.faults.Load()
	}
	switch op.Kind {
	case errorfs.OpFileSync, errorfs.OpFileSyncData:
		if f.FsyncDelay > 0 {
			d.delaySync(f)
		}
	case errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFilePreallocate, errorfs.OpCreate, errorfs.OpMkdirAll:
	case errorfs.OpReuseForWrite:
		// Otherwise the disk would accept the new name and then fail to sync it, which rightly ends the process.
	default:
		return nil
	}
	if err, _ := writeError(f.WriteError); err != nil {
		return &os.PathError{Op: "write", Path: op.Path, Err: err}
	}
	return nil
}

// usageFS makes the reported free space consistent with the faults.
type usageFS struct {
	storage.FS
	disk *Disk
}

// GetDiskUsage implements vfs.FS.
func (r usageFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := r.FS.GetDiskUsage(path)
	available := usage.AvailBytes
	f := r.disk.faults.Load()
	switch {
	case f.AvailableBytes != nil:
		available = *f.AvailableBytes
	case f.WriteError == "ENOSPC":
		available = 0
	}
	usage.UsedBytes = usage.TotalBytes - min(available, usage.TotalBytes)
	usage.AvailBytes = available
	return usage, err
}

// Unwrap implements vfs.FS.
func (r usageFS) Unwrap() vfs.FS { return r.FS }
