package pointers

import (
	"iter"
	"slices"
	"testing"

	"vertebra/storage/record"
)

// sortedPointers is a reader of one patient's pointers that counts those that it yields.
type sortedPointers struct {
	record.Reader
	ids  []string
	read int
}

func (s *sortedPointers) ScanFrom(person record.Subject, _ record.Table, from string) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		first, _ := slices.BinarySearch(s.ids, from)
		for _, id := range s.ids[first:] {
			s.read++
			if !yield(record.Record{Key: pointerKey(person, ID(id))}, nil) {
				return
			}
		}
	}
}

func TestInventoryReadsNoOtherProducersPointers(t *testing.T) {
	v := inventory{filter: Search{audience: Producer, requester: Requester{ODS: "RX8"}}}
	for from, want := range map[ID][]string{"": {"RX8-1", "RX8-2"}, "RX8-2": {"RX8-2"}} {
		r := &sortedPointers{ids: []string{"A1-1", "RX-1", "RX8-1", "RX8-2", "RX8.001-1", "RX89-1", "Y05-1"}}
		var got []string
		for rec := range v.scan(r, inventoryCursor{person: "9990000018", id: from}, false) {
			got = append(got, rec.Key.Rest)
		}
		if !slices.Equal(got, want) || r.read > len(want)+1 {
			t.Errorf("from %q: got %q by reading %d pointers, want %q", from, got, r.read, want)
		}
	}
}
