package storage

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// fullDisk returns a file system that fails writes to matching paths while full is set.
func fullDisk(full *atomic.Bool, on func(path string) bool) FS {
	return refusingDisk(full, syscall.ENOSPC, func(op errorfs.Op) bool { return isWrite(op) && on(op.Path) })
}

// refusingDisk returns a file system that fails matching operations while full is set.
func refusingDisk(full *atomic.Bool, with error, hits func(errorfs.Op) bool) FS {
	return errorfs.Wrap(NewMemFS(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && hits(op) {
			return with
		}
		return nil
	}))
}

// plainAndEncrypted runs a test with and without encryption.
func plainAndEncrypted(t *testing.T, test func(t *testing.T, on func(FS) FS)) {
	t.Run("plain", func(t *testing.T) { test(t, func(disk FS) FS { return disk }) })
	t.Run("encrypted", func(t *testing.T) { test(t, encrypted) })
}

// A flush on a full disk reports ErrNoSpace and completes once space is available.
func TestFullDiskStopsFlush(t *testing.T) { plainAndEncrypted(t, fullDiskStopsFlush) }

func fullDiskStopsFlush(t *testing.T, on func(FS) FS) {
	var full atomic.Bool
	reported := make(chan error, 64)
	s, err := Open("data", Options{
		FS: on(fullDisk(&full, func(path string) bool { return strings.HasSuffix(path, ".sst") })),
		Events: Events{BackgroundError: func(err error) {
			full.Store(false)
			select {
			case reported <- err:
			default:
			}
		}},
	})
	must(t, err)
	shard, err := s.Shard(1, 0, 4095)
	must(t, err)
	_, err = shard.ApplyBatch(changes(1, 20))
	must(t, err)
	full.Store(true)
	must(t, shard.Flush())
	if err := <-reported; !errors.Is(err, ErrNoSpace) {
		t.Fatalf("told of %v", err)
	}
	must(t, s.Close())
}

// An append on a full disk is fatal and reports ErrNoSpace.
func TestFullDiskStopsLog(t *testing.T) { plainAndEncrypted(t, fullDiskStopsLog) }

func fullDiskStopsLog(t *testing.T, on func(FS) FS) {
	var full atomic.Bool
	reported := make(chan error, 1)
	s, err := Open("data", Options{
		FS: on(fullDisk(&full, func(path string) bool { return strings.Contains(path, "log/") })),
		Events: Events{Fatal: func(err error) {
			select {
			case reported <- err:
			default:
			}
			select {} // see TestLogFaultIsFatal
		}},
	})
	must(t, err)
	full.Store(true)
	acknowledged := make(chan error, 1)
	go func() { acknowledged <- s.Log(1).Append(1, entriesFor(1, 1, 1)) }()
	select {
	case err = <-reported:
	case err = <-acknowledged:
	}
	if !errors.Is(err, ErrNoSpace) {
		t.Fatalf("told of %v", err)
	}
}

// Adding a part on a full disk fails with ErrNoSpace and succeeds once space is available.
func TestFullDiskStopsImport(t *testing.T) { plainAndEncrypted(t, fullDiskStopsImport) }

func fullDiskStopsImport(t *testing.T, on func(FS) FS) {
	_, snapshot, _ := filled(t)
	var full atomic.Bool
	s, err := Open("data", Options{FS: on(fullDisk(&full, func(path string) bool { return strings.Contains(path, "import") }))})
	must(t, err)
	i := begin(t, snapshot, s)
	part, err := snapshot.Part(0)
	must(t, err)
	full.Store(true)
	if err := i.Add(0, part); !errors.Is(err, ErrNoSpace) {
		t.Fatalf("added: %v", err)
	}
	full.Store(false)
	must(t, i.Add(0, part))
	transfer(t, snapshot, s)
	must(t, s.Close())
}

// Files can be removed while writes are waiting for space.
func TestRemoveWorksOnFullDisk(t *testing.T) { plainAndEncrypted(t, filesGoWhileTheDiskIsFull) }

func filesGoWhileTheDiskIsFull(t *testing.T, on func(FS) FS) {
	_, snapshot, _ := filled(t)
	var full atomic.Bool
	waiting, room := make(chan struct{}), make(chan struct{})
	s, err := Open("data", Options{
		FS: on(fullDisk(&full, func(path string) bool { return strings.Contains(path, "state/") })),
		WaitForSpace: func() {
			close(waiting)
			<-room
			full.Store(false)
		},
	})
	must(t, err)
	i := begin(t, snapshot, s)
	pull(t, snapshot, i, 0)
	shard, err := s.Shard(1, 0, 4095)
	must(t, err)
	_, err = shard.ApplyBatch(changes(1, 20))
	must(t, err)
	full.Store(true)
	flushed, aborted := make(chan error, 1), make(chan error, 1)
	go func() { flushed <- shard.Flush() }()
	<-waiting
	go func() { aborted <- i.Abort() }()
	select {
	case err := <-aborted:
		must(t, err)
	case <-time.After(30 * time.Second):
		t.Error("to remove files waits for room, too")
	}
	close(room)
	must(t, <-flushed)
	must(t, s.Close())
}

func TestDiskUsage(t *testing.T) {
	want := DiskUsage{Available: 3, Total: 7}
	s, err := Open("data", Options{FS: NewMemFS(), DiskUsage: func(dir string) (DiskUsage, error) {
		if dir != "data" {
			return DiskUsage{}, errors.New("another folder")
		}
		return want, nil
	}})
	must(t, err)
	if got, err := s.DiskUsage(); err != nil || got != want {
		t.Fatalf("%v, %v", got, err)
	}
	must(t, s.Close())
	s, err = Open(t.TempDir(), Options{})
	must(t, err)
	if got, err := s.DiskUsage(); err != nil || got.Total == 0 || got.Available > got.Total {
		t.Fatalf("this disk: %v, %v", got, err)
	}
	must(t, s.Close())
}
