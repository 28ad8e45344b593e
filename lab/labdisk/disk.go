package labdisk

import (
	"os"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"vertebra/lab/diskfault"
	"vertebra/storage"
)

// Disk is a file system with injectable faults. It is safe for concurrent use.
type Disk struct {
	// FS is the file system to give to a store.
	FS     storage.FS
	sleep  func(time.Duration)
	faults atomic.Pointer[faultPeriod]
}

// faultPeriod is a period during which the faults do not change.
type faultPeriod struct {
	diskfault.Faults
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
func (d *Disk) Set(f diskfault.Faults) error {
	if err := f.Check(); err != nil {
		return err
	}
	close(d.faults.Swap(&faultPeriod{f, make(chan struct{})}).over)
	return nil
}

// Faults returns the current faults.
func (d *Disk) Faults() diskfault.Faults { return d.faults.Load().Faults }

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
	if err := f.WriteErr(); err != nil {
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
