package storage

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"vertebra/storage/record"
)

// rangesInMemory implements SortedRanges.
type rangesInMemory [][]pair

func (r rangesInMemory) Bytes(number int) (size int64) {
	for _, kv := range r[number] {
		size += int64(len(kv.key) + len(kv.value))
	}
	return size
}

func (r rangesInMemory) Read(number int, visit func(key, value []byte) error) error {
	slices.SortFunc(r[number], func(a, b pair) int { return bytes.Compare(a.key, b.key) })
	for _, kv := range r[number] {
		if err := visit(kv.key, kv.value); err != nil {
			return err
		}
	}
	return nil
}

// TestLayoutBuildsWhatApplyWrites imports built snapshots, and compares their keys with those of applied writes.
func TestLayoutBuildsWhatApplyWrites(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	open := func() *Store {
		s, err := Open("data", Options{FS: NewMemFS()})
		check(err)
		t.Cleanup(func() { check(s.Close()) })
		return s
	}
	const now = 1000
	bounds := []Bounds{{Low: record.ControlSlot, High: record.ControlSlot}, {High: 999}, {Low: 1000, High: record.Slots - 1}}
	layout := NewLayout(bounds, 9)
	layout.partBytes = 1000
	keys := make(rangesInMemory, layout.Ranges())
	encoder := KeyEncoder{Layout: layout, Emit: func(number int, key, value []byte) error {
		keys[number] = append(keys[number], pair{key: bytes.Clone(key), value: bytes.Clone(value)})
		return nil
	}}
	applied, built := open(), open()
	for i := range 300 {
		w := record.Write{
			Key:     record.Key{Subject: record.Subject(fmt.Sprint(i)), Table: record.Demographics},
			Version: 3, KeepHistory: i%2 == 0, Attributes: []byte("a"), Body: []byte("body"),
			Document: []byte("document")[:i%3],
			Postings: []record.Posting{
				{Field: uint16(i % 20), Value: []byte{byte(i)}, Covers: true}, {Field: record.FieldDue, Value: []byte("x")},
			}[:min(i%4, 2)],
		}
		id := slices.IndexFunc(bounds, func(b Bounds) bool { return b.Owns(w.Key.Slot()) })
		s, err := applied.Shard(ShardID(id), bounds[id].Low, bounds[id].High)
		check(err)
		m := record.Mutation{Subject: w.Key.Subject, Time: now, Writes: []record.Write{w}}
		_, err = s.Apply(uint64(i+1), 1, []record.Command{{Kind: record.KindMutation, Mutation: m}})
		check(err)
		check(encoder.Encode(&w, uint64(i+1), now))
	}

	parts, descriptions := map[[2]int][]byte{}, make([][]byte, len(keys))
	for number := range slices.Backward(keys) {
		var err error
		descriptions[number], err = layout.WriteRange(number, keys, now, func(id ShardID, part int, content []byte) error {
			parts[[2]int{int(id), part}] = content
			return nil
		})
		check(err)
	}
	manifests, err := layout.Manifests(descriptions, now)
	check(err)
	for id, m := range manifests {
		importer, err := built.Import(m)
		check(err)
		for _, part := range importer.Missing() {
			check(importer.Add(part, parts[[2]int{id, part}]))
		}
		_, err = importer.Commit(nil)
		check(err)
	}

	contents := func(s *Store) (all []string) {
		for _, space := range []byte{spaceRecord, spacePosting} {
			for kv, err := range scan(s.state, within([]byte{space})) {
				check(err)
				all = append(all, fmt.Sprintf("%x=%x", kv.key, kv.value))
			}
		}
		return all
	}
	if got, want := contents(built), contents(applied); !slices.Equal(got, want) || len(parts) <= len(keys) {
		t.Errorf("%d keys in %d parts differ from the %d applied ones, or no range was cut", len(got), len(parts), len(want))
	}
}
