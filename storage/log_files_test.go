package storage

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// logSizes adds up the sizes of a store's log files.
func logSizes(t *testing.T, fs FS) (sum int64) {
	t.Helper()
	names, err := fs.List("data/log")
	must(t, err)
	for _, name := range names {
		if info, err := fs.Stat("data/log/" + name); err == nil && strings.HasSuffix(name, ".log") {
			sum += info.Size()
		}
	}
	return sum
}

// Most appends do not change the size of the WAL file, whether it is new or recycled.
func TestAppendsDoNotGrowZeroFilledFile(t *testing.T) {
	plainAndEncrypted(t, func(t *testing.T, on func(FS) FS) {
		disk := NewCrashableMemFS()
		s := openLog(t, on(zeroFillFS{disk}), false)
		defer s.Close()
		last := uint64(0)
		write := func(size int) {
			last++
			must(t, s.Log(1).Append(last, [][]byte{make([]byte, size)}))
		}
		for file := range 4 {
			grown := 0
			for range 100 {
				before := logSizes(t, disk)
				write((file + 1) * 1500)
				if logSizes(t, disk) > before {
					grown++
				}
			}
			if grown > 8 {
				t.Errorf("file %d: %d of 100 appends made it longer", file, grown)
			}
			after := openLog(t, on(CrashClone(disk, 50, last)), false)
			expectBounds(t, after.Log(1), 1, last)
			must(t, after.Close())
			must(t, s.RollLogs())
		}
	})
}

// No zeros are written before the encryption header is synced.
func TestZerosFollowTheHeader(t *testing.T) {
	file, err := encrypted(zeroFillFS{NewMemFS()}).Create("1.log", logCategory)
	must(t, err)
	defer file.Close()
	if info, err := file.Stat(); err != nil || info.Size() != 0 {
		t.Errorf("%d bytes, %v", info.Size(), err)
	}
}

// A write succeeds even if zero-filling finds the disk full, and later zeros do not overwrite it.
func TestZerosNeedNoRoom(t *testing.T) {
	var full atomic.Bool
	disk := NewMemFS()
	file, err := zeroFillFS{errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}))}.Create("1.log", logCategory)
	must(t, err)
	var want []byte
	for i := range 40 {
		full.Store(i%20 < 3)
		record := bytes.Repeat(fmt.Appendf(nil, "%04d", i), 5000)
		want = append(want, record...)
		_, err := file.Write(record)
		must(t, err)
	}
	must(t, file.Close())
	written, err := disk.Open("1.log")
	must(t, err)
	defer written.Close()
	if got, err := io.ReadAll(written); err != nil || !bytes.Equal(bytes.TrimRight(got, "\x00"), want) {
		t.Errorf("%d bytes, %v, want the %d that were written", len(got), err, len(want))
	}
}
