package labdisk

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/lab/diskfault"
	"vertebra/storage"
)

// slept returns a fake sleep function and its running total.
func slept() (func(time.Duration), *time.Duration) {
	total := new(time.Duration)
	return func(d time.Duration) { *total += d }, total
}

func create(t *testing.T, d *Disk) vfs.File {
	t.Helper()
	f, err := d.FS.Create("file", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestSlowDisk(t *testing.T) {
	sleep, total := slept()
	d := New(storage.NewMemFS(), sleep)
	f := create(t, d)
	sync := func(want time.Duration) {
		t.Helper()
		if err := errors.Join(f.Sync(), f.SyncData()); err != nil || *total != want {
			t.Errorf("%v, slept %v, want %v", err, *total, want)
		}
	}
	sync(0)
	if err := d.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(time.Second)}); err != nil {
		t.Fatal(err)
	}
	sync(2 * time.Second) // also of a file that was open
	if _, err := f.Write([]byte("x")); err != nil || *total != 2*time.Second {
		t.Errorf("a write: %v, slept %v", err, *total)
	}
	if err := d.Set(diskfault.Faults{}); err != nil {
		t.Fatal(err)
	}
	sync(2 * time.Second)
}

// A hung disk blocks writes until it recovers, but serves reads.
func TestHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := New(storage.NewMemFS(), time.Sleep)
		f := create(t, d)
		if err := d.Set(diskfault.Faults{Hangs: true}); err != nil {
			t.Fatal(err)
		}
		var done atomic.Int64
		for _, write := range []func() error{
			f.Sync,
			func() error { _, err := f.Write([]byte("x")); return err },
			func() error { return d.FS.Rename("file", "other") },
		} {
			go func() {
				if err := write(); err != nil {
					t.Error(err)
				}
				done.Add(1)
			}()
		}
		if _, err := d.FS.Open("file"); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if n := done.Load(); n > 0 {
			t.Errorf("%d writes returned", n)
		}
		if err := d.Set(diskfault.Faults{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if n := done.Load(); n != 3 {
			t.Errorf("%d of 3 writes returned when the disk was whole", n)
		}
	})
}

// A full disk rejects writes and reports no space, but allows reads and removals, and can recover.
func TestFullDisk(t *testing.T) {
	sleep, _ := slept()
	d := New(storage.NewMemFS(), sleep)
	f := create(t, d)
	if _, err := f.Write([]byte("before")); err != nil {
		t.Fatal(err)
	}
	if err := d.Set(diskfault.Faults{WriteError: "ENOSPC"}); err != nil {
		t.Fatal(err)
	}
	_, written := f.Write([]byte("x"))
	_, created := d.FS.Create("other", vfs.WriteCategoryUnspecified)
	for what, err := range map[string]error{"write": written, "create": created, "sync": f.Sync(), "mkdir": d.FS.MkdirAll("folder", 0o700)} {
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, opened := d.FS.Open("file")
	if err := errors.Join(opened, f.Close(), d.FS.Remove("file")); err != nil {
		t.Errorf("reading and tidying: %v", err)
	}
	onDisk, dir := New(nil, sleep), t.TempDir()
	if usage, err := onDisk.FS.GetDiskUsage(dir); err != nil || usage.AvailBytes == 0 {
		t.Errorf("a disk without faults has %d bytes of room, %v", usage.AvailBytes, err)
	}
	if err := onDisk.Set(diskfault.Faults{WriteError: "ENOSPC"}); err != nil {
		t.Fatal(err)
	}
	if usage, err := onDisk.FS.GetDiskUsage(dir); err != nil || usage.AvailBytes != 0 || usage.UsedBytes != usage.TotalBytes {
		t.Errorf("a full disk has %+v, %v", usage, err)
	}
	little := uint64(7)
	if err := d.Set(diskfault.Faults{AvailableBytes: &little}); err != nil {
		t.Fatal(err)
	}
	create(t, d)
	if usage, _ := d.FS.GetDiskUsage("/"); usage.AvailBytes != little {
		t.Errorf("%d bytes of room, want %d", usage.AvailBytes, little)
	}
}

// A store that runs on the disk is as slow as it.
func TestStoreOnASlowDisk(t *testing.T) {
	sleeps := make(chan time.Duration, 1000)
	d := New(storage.NewMemFS(), func(by time.Duration) { sleeps <- by })
	store, err := storage.Open("data", storage.Options{FS: d.FS, CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(time.Minute)}); err != nil {
		t.Fatal(err)
	}
	if err := store.Log(0).SetStable("key", []byte("value")); err != nil {
		t.Fatal(err)
	}
	if len(sleeps) == 0 {
		t.Error("what is stable was synced without a delay")
	}
	if err := store.Close(); err != nil {
		t.Error(err)
	}
}

func TestParse(t *testing.T) {
	f, err := diskfault.Parse([]byte(`{"fsyncDelay":"200ms","writeError":"ENOSPC","availableBytes":5}`))
	if err != nil || f.FsyncDelay != diskfault.Duration(200*time.Millisecond) || f.WriteError != "ENOSPC" || *f.AvailableBytes != 5 {
		t.Errorf("%+v, %v", f, err)
	}
	for _, text := range []string{``, `{}{}`, `{"fsync":"1s"}`, `{"fsyncDelay":"-1s"}`, `{"fsyncDelay":"2h"}`, `{"writeError":"EPERM"}`, `{"availableBytes":-1}`} {
		if _, err := diskfault.Parse([]byte(text)); !errors.Is(err, diskfault.ErrFaults) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestSetEndsADelayedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := New(storage.NewMemFS(), nil)
		file, err := disk.FS.Create("file", "test")
		if err := errors.Join(err, disk.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(time.Minute)})); err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		start := time.Now()
		time.AfterFunc(90*time.Second, func() { _ = disk.Set(diskfault.Faults{}) })
		for _, want := range []time.Duration{time.Minute, 90 * time.Second} {
			if err := file.Sync(); err != nil || time.Since(start) != want {
				t.Errorf("a sync ended after %v, want %v: %v", time.Since(start), want, err)
			}
		}
	})
}
