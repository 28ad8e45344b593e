package storage

import (
	"errors"
	"path"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Scrub ignores an sstable that is still being written. TestScrubFindsADamagedTable covers real corruption, which it
// injects into a closed store so that no compaction encounters it.
func TestScrubLeavesUnfinishedTables(t *testing.T) {
	fs := NewCrashableMemFS()
	r := openReplica(t, fs)
	defer r.close(t)
	_, err := r.shard.ApplyBatch(changes(1, 200))
	must(t, err)
	r.flush(t)
	if names, err := r.store.tableFiles(r.store.state); err != nil || len(names) == 0 {
		t.Fatal("no tables", err)
	}
	write(t, fs, path.Join("data", StateDir, "999999.sst"), []byte("the beginning"))
	must(t, r.store.Scrub(t.Context(), nil))
}

func write(t *testing.T, fs vfs.FS, name string, content []byte) {
	t.Helper()
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = f.Write(content)
	must(t, errors.Join(err, f.Close()))
}
