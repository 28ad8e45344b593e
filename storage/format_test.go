package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// The store and its snapshot parts stay in the older format until all nodes support the newer one.
func TestFormatWaitsForAllNodes(t *testing.T) {
	later := formats
	defer func() { formats = later }()
	former := []format{{since: 1, of: pebble.FormatColumnarBlocks}}
	formats = append(former, format{since: 7, of: pebble.FormatValueSeparation})

	r := openReplica(t, NewCrashableMemFS())
	_, err := r.shard.ApplyBatch(changes(1, 20))
	must(t, err)
	expect := func(when string, want pebble.FormatMajorVersion) {
		t.Helper()
		for _, db := range []database{r.store.state, r.store.logs} {
			if got := db.FormatMajorVersion(); got != want {
				t.Errorf("%s: format %d, want %d", when, got, want)
			}
		}
		snapshot, err := r.shard.Snapshot()
		must(t, err)
		part, err := snapshot.Part(0)
		must(t, err)
		table, err := stripChecksum(part)
		must(t, err)
		reader, err := sstable.NewMemReader(table, optionsOf(r.store.tables).MakeReaderOptions())
		must(t, err)
		if got, err := reader.TableFormat(); err != nil || got != want.MaxTableFormat() {
			t.Errorf("%s: parts in table format %v, want %v; %v", when, got, want.MaxTableFormat(), err)
		}
		must(t, reader.Close())
		must(t, snapshot.Close())
	}
	reopen := func() {
		r.close(t)
		r = openReplica(t, r.fs)
	}
	expect("new", pebble.FormatColumnarBlocks)
	must(t, r.store.UpgradeFormat(6))
	reopen()
	expect("while a node has the build before", pebble.FormatColumnarBlocks)
	must(t, r.store.UpgradeFormat(7))
	expect("when all have this one", pebble.FormatValueSeparation)
	must(t, r.store.UpgradeFormat(6)) // a late report of an older version
	reopen()
	expect("opened again", pebble.FormatValueSeparation)
	r.close(t)
}
