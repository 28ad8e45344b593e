package tabletest

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// DecodeTable returns all keys and values of a table, including tombstones and the values that they hide.
func DecodeTable(t *testing.T, content []byte, ofState bool) (all []byte) {
	comparer := *pebble.DefaultComparer
	if ofState {
		comparer.Name = "vertebra.state.1"
	}
	options := &pebble.Options{Comparer: &comparer}
	options.EnsureDefaults()
	table, err := sstable.NewMemReader(content, options.MakeReaderOptions())
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	it, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		t.Fatal(err)
	}
	for kv := it.First(); kv != nil; kv = it.Next() {
		value, _, err := kv.Value(nil)
		if err != nil {
			t.Fatal(err)
		}
		all = append(append(all, kv.K.UserKey...), value...)
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
	return all
}
