package indextest

import (
	"testing"

	zap "github.com/blevesearch/zapx/v17"
)

// DecodeSegment returns all terms of a segment and the number of its documents, including deleted ones.
func DecodeSegment(t *testing.T, path string) (all []byte, documents uint64) {
	segment, err := new(zap.ZapPlugin).Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer segment.Close()
	for _, field := range segment.Fields() {
		dictionary, err := segment.Dictionary(field)
		if err != nil {
			t.Fatal(err)
		}
		terms := dictionary.AutomatonIterator(nil, nil, nil)
		for entry, _ := terms.Next(); entry != nil; entry, _ = terms.Next() {
			all = append(all, entry.Term...)
		}
	}
	return all, segment.Count()
}
