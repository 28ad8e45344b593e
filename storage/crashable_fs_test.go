package storage

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The test hangs if a clone can begin between the two read locks of an operation.
func TestCrashCloneBesideOtherOperations(t *testing.T) {
	fs := NewCrashableMemFS()
	file, err := fs.Create("first", vfs.WriteCategoryUnspecified)
	must(t, err)
	must(t, file.Close())
	var done atomic.Bool
	var cloning sync.WaitGroup
	defer cloning.Wait()
	defer done.Store(true)
	cloning.Go(func() {
		for !done.Load() {
			CrashClone(fs, 100, 1)
		}
	})
	for range 5000 {
		must(t, fs.Link("first", "second"))
		file, err := fs.ReuseForWrite("second", "third", vfs.WriteCategoryUnspecified)
		must(t, err)
		must(t, file.Close())
		lock, err := fs.Lock("LOCK")
		must(t, err)
		must(t, lock.Close())
	}
}
