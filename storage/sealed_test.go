package storage

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"vertebra/storage/sealed"
)

// sealedMark is a file that marks a test disk as encrypted, so that it is reopened the same way after a crash.
const sealedMark = "sealed"

// newDisk returns a crashable file system. Odd seeds get an encrypted one, so that tests cover both modes.
func newDisk(seed uint64) *CrashableFS {
	fs := NewCrashableMemFS()
	if seed%2 == 1 {
		f, err := fs.Create(sealedMark, vfs.WriteCategoryUnspecified)
		dir, err2 := fs.OpenDir("")
		if err != nil || err2 != nil || f.Close() != nil || dir.Sync() != nil || dir.Close() != nil {
			panic("a file system in memory does as it is told")
		}
	}
	return fs
}

// on returns the file system with which to open a store on disk, adding encryption if the disk is marked.
func on(disk *CrashableFS) FS { return onto(disk, disk) }

// onto is like on, for a disk that is accessed through the wrapper below.
func onto(disk *CrashableFS, below FS) FS {
	if _, err := disk.Stat(sealedMark); err != nil {
		return below
	}
	return encrypted(below)
}

// encrypted wraps a file system with encryption.
func encrypted(below FS) FS {
	keys, err := sealed.OpenKeyring(context.Background(), testKeys{})
	if err != nil {
		panic(err)
	}
	return sealed.New(below, keys, sealed.Options{})
}

type testKeys struct{}

const testKey = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="

// Read implements sealed.Source.
func (testKeys) Read(context.Context) ([]byte, error) { return []byte("1 " + testKey), nil }

// laterKeys is a key source that adds a version on each read.
type laterKeys struct{ text string }

// Read implements sealed.Source.
func (k *laterKeys) Read(context.Context) ([]byte, error) {
	k.text += fmt.Sprintf("%d %s\n", strings.Count(k.text, "\n")+1, testKey)
	return []byte(k.text), nil
}

// The log survives re-encryption while pebble is writing to a recycled, longer WAL file.
func TestLogOutlivesNewKeys(t *testing.T) {
	disk := NewCrashableMemFS()
	keys, err := sealed.OpenKeyring(t.Context(), &laterKeys{})
	must(t, err)
	fs := sealed.New(disk, keys, sealed.Options{})
	s := openLog(t, fs, false)
	defer func() { s.Close() }()
	last := uint64(0)
	write := func(entries, size int) {
		for range entries {
			last++
			must(t, s.Log(1).Append(last, [][]byte{make([]byte, size)}))
		}
	}
	for range 3 {
		write(10, 100<<10)
		must(t, s.RollLogs())
	}
	write(5, 100)
	must(t, keys.Reload(t.Context(), nil))
	if left, err := fs.Reseal(t.Context(), sealed.ResealOptions{Dirs: []string{"data"}, TempPath: "draft"}); err != nil || left != 0 {
		t.Fatalf("%d left, %v", left, err)
	}
	write(5, 100)
	after := openLog(t, sealed.New(CrashClone(disk, 0, 1), keys, sealed.Options{}), false)
	defer func() { after.Close() }()
	expectBounds(t, after.Log(1), 1, last)
}
