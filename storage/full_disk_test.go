package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// crowdedDisk returns a file system on which, while full is set, existing files can be overwritten but new ones cannot
// be written.
func crowdedDisk(full *atomic.Bool) FS {
	var had sync.Map
	return errorfs.Wrap(NewMemFS(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileWrite {
			return nil
		}
		if !full.Load() {
			had.Store(path.Base(op.Path), true)
			return nil
		}
		if _, ok := had.Load(path.Base(op.Path)); ok {
			return nil
		}
		return syscall.ENOSPC
	}))
}

// roomyWhenAsked opens a store whose WaitForSpace callback frees the disk, and returns a count of its calls.
func roomyWhenAsked(t *testing.T, fs FS, full *atomic.Bool) (*Store, *atomic.Int64) {
	t.Helper()
	awaited := new(atomic.Int64)
	s, err := Open("data", Options{FS: fs, WaitForSpace: func() { awaited.Add(1); full.Store(false) }})
	must(t, err)
	return s, awaited
}

// Creating a WAL file on a full disk waits for space.
func TestNewLogFileAwaitsRoom(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, on func(FS) FS) {
		var full atomic.Bool
		s, awaited := roomyWhenAsked(t, on(crowdedDisk(&full)), &full)
		must(t, s.Log(1).Append(1, entriesFor(1, 1, 1)))
		full.Store(true)
		must(t, s.RollLogs())
		must(t, s.Log(1).Append(2, entriesFor(1, 2, 1)))
		if awaited.Load() == 0 {
			t.Error("nobody waited for room")
		}
		must(t, s.Close())
	})
}

// A store that is already recycling WAL files also waits for space.
func TestSteadyLogAwaitsRoom(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, on func(FS) FS) {
		var full atomic.Bool
		s, awaited := roomyWhenAsked(t, on(crowdedDisk(&full)), &full)
		entry, last := make([]byte, 512<<10), uint64(0)
		write := func(megabytes int) {
			for range 2 * megabytes {
				last++
				must(t, s.Log(1).Append(last, [][]byte{entry}))
			}
		}
		write(24)
		full.Store(true)
		write(16)
		if awaited.Load() == 0 {
			t.Error("nobody waited for room")
		}
		must(t, s.Close())
	})
}

// Open waits for space on a full disk.
func TestOpenAwaitsRoom(t *testing.T) {
	for _, reason := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		t.Run(reason.Error(), func(t *testing.T) {
			plainAndEncrypted(t, func(t *testing.T, on func(FS) FS) {
				var full atomic.Bool
				disk := on(refusingDisk(&full, reason, func(op errorfs.Op) bool { return op.Kind == errorfs.OpFileWrite }))
				s, _ := roomyWhenAsked(t, disk, &full)
				must(t, s.Log(1).Append(1, entriesFor(1, 1, 1)))
				must(t, s.Close())
				full.Store(true)
				s, awaited := roomyWhenAsked(t, disk, &full)
				if awaited.Load() == 0 {
					t.Error("nobody waited for room")
				}
				expectBounds(t, s.Log(1), 1, 1)
				must(t, s.Close())
			})
		})
	}
}

// Pebble recognises a disk-full error from every operation, however a lower layer wraps it.
func TestEveryOperationReportsENOSPC(t *testing.T) {
	other := errors.New("and the file could not be closed")
	for name, of := range map[string]func(error) error{
		"alone":  func(err error) error { return err },
		"path":   func(err error) error { return &fs.PathError{Op: "write", Path: "x", Err: err} },
		"joined": func(err error) error { return errors.Join(err, other) },
		"two":    func(err error) error { return fmt.Errorf("%w: %w", other, err) },
	} {
		for _, reason := range []error{syscall.ENOSPC, syscall.EDQUOT} {
			t.Run(name+" "+reason.Error(), func(t *testing.T) {
				var full atomic.Bool
				disk := refusingDisk(&full, of(reason), func(op errorfs.Op) bool {
					return op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose
				})
				awaited := 0
				above := withWaitForSpace(enospcFS{disk}, func() { awaited++; full.Store(false) })
				f, err := above.Create("a", vfs.WriteCategoryUnspecified)
				must(t, err)
				for what, do := range map[string]func() error{
					"create": func() error { return closing(above.Create("b", vfs.WriteCategoryUnspecified)) },
					"write":  func() error { _, err := f.Write([]byte("x")); return err },
					"link":   func() error { return above.Link("a", "linked") },
					"mkdir":  func() error { return above.MkdirAll("dir", 0o700) },
					"reuse":  func() error { return closing(above.ReuseForWrite("c", "d", vfs.WriteCategoryUnspecified)) },
					"rename": func() error { return above.Rename("e", "f") },
				} {
					must(t, closing(disk.Create("c", vfs.WriteCategoryUnspecified)))
					must(t, closing(disk.Create("e", vfs.WriteCategoryUnspecified)))
					awaited = 0
					full.Store(true)
					if err := do(); err != nil || awaited != 1 {
						t.Errorf("%s: %v, after waiting for room %d times", what, err, awaited)
					}
					full.Store(false)
				}
				full.Store(true)
				if err := f.Sync(); !errors.Is(err, syscall.ENOSPC) || noSpace(err) == err {
					t.Errorf("a sync, which is not tried again: %v", err)
				}
				full.Store(false)
				must(t, f.Close())
			})
		}
	}
}

func closing(f vfs.File, err error) error {
	if err != nil {
		return err
	}
	return f.Close()
}
