package storage

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
	"vertebra/storage/record"
)

// transfer pulls every part of a snapshot into another store and commits it there.
func transfer(t failer, from *Snapshot, to *Store) *Shard {
	t.Helper()
	i := begin(t, from, to)
	for _, n := range i.Missing() {
		pull(t, from, i, n)
	}
	shard, err := i.Commit(nil)
	if err != nil {
		t.Fatal(err)
	}
	return shard
}

// transferInOnePass is like transfer, but builds the parts with EachPart.
func transferInOnePass(t failer, from *Snapshot, to *Store) *Shard {
	t.Helper()
	parts := map[int][]byte{}
	m, err := from.EachPart(func(number int, _ PartInfo, part []byte) error {
		parts[number] = part
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	i, err := to.Import(m)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range i.Missing() {
		if err := i.Add(n, parts[n]); err != nil {
			t.Fatal(err)
		}
	}
	shard, err := i.Commit(nil)
	if err != nil {
		t.Fatal(err)
	}
	return shard
}

func TestEachPartStopsAtAnError(t *testing.T) {
	_, snapshot, _ := filled(t)
	calls := 0
	_, err := snapshot.EachPart(func(int, PartInfo, []byte) error {
		calls++
		return ErrNoSpace
	})
	if !errors.Is(err, ErrNoSpace) || calls != 1 {
		t.Errorf("EachPart = %v after %d parts, want the error of the first", err, calls)
	}
}

func begin(t failer, from *Snapshot, to *Store) *Importer {
	t.Helper()
	m, err := from.Manifest()
	if err != nil {
		t.Fatal(err)
	}
	m, err = DecodeManifest(m.AppendBinary(nil))
	if err != nil {
		t.Fatal(err)
	}
	i, err := to.Import(m)
	if err != nil {
		t.Fatal(err)
	}
	return i
}

func pull(t failer, from *Snapshot, i *Importer, n int) {
	t.Helper()
	part, err := from.Part(n)
	if err != nil {
		t.Fatal(err)
	}
	if err := i.Add(n, part); err != nil {
		t.Fatal(err)
	}
}

// snapshotOf returns a snapshot with many small parts.
func snapshotOf(t failer, s *Shard) *Snapshot {
	t.Helper()
	snapshot, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	snapshot.bytes = 200
	return snapshot
}

// sameContents compares replicated state byte for byte.
func sameContents(t failer, got, want map[string]string) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%d keys, want %d", len(got), len(want))
	}
}

func sharedContents(t failer, r *replica) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for kv, err := range scan(r.store.state, span{}) {
		if err != nil {
			t.Fatal(err)
		}
		if space := kv.key[0]; space != spaceQueue && space != spaceMeta && space != spaceLocal && space != spaceDirectory {
			all[string(kv.key)] = string(kv.value)
		}
	}
	return all
}

// After an import over any earlier state, the receiver equals the sender at every readable index, and stays equal as
// more entries are applied.
func TestSnapshotModel(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := world{T: t, model: newModel()}
		from := openReplica(t, NewCrashableMemFS())
		to := openReplica(t, newDisk(rapid.Uint64Range(0, 1).Draw(t, "sealed")))
		defer func() { from.close(t); to.close(t) }()
		for n := range rapid.IntRange(2, 16).Draw(t, "entries") {
			e := w.entry(w.model.applied + 1)
			t.Logf("%d: %s", e.Index, describe(e))
			want := [][]record.Result{w.model.apply(e)}
			from.apply(t, []Entry{e}, want)
			if n < rapid.IntRange(0, 8).Draw(t, "receiver has") && to.shard.AppliedIndex() == e.Index-1 {
				to.apply(t, []Entry{e}, want)
			}
			if rapid.IntRange(0, 5).Draw(t, "flush") == 0 {
				from.flush(t)
				to.flush(t)
			}
		}
		snapshot := snapshotOf(t, from.shard)
		at := sharedContents(t, from)
		later := w.entry(w.model.applied + 1)
		if rapid.Bool().Draw(t, "apply during the export") {
			if _, err := from.shard.ApplyBatch([]Entry{later}); err != nil {
				t.Fatal(err)
			}
			from.flush(t)
		}
		send := transfer
		if rapid.Bool().Draw(t, "in one pass") {
			send = transferInOnePass
		}
		if got := send(t, snapshot, to.store); got != to.shard {
			t.Fatal("the open shard was not swapped")
		}
		if err := snapshot.Close(); err != nil {
			t.Fatal(err)
		}
		sameContents(t, sharedContents(t, to), at)
		w.model.queue = nil // the receiver rebuilds its search index from state
		w.compare(to.shard)
		to.check(t)
		w.compare(to.shard)
		for _, r := range []*replica{from, to} {
			if r.shard.AppliedIndex() < later.Index {
				if _, err := r.shard.ApplyBatch([]Entry{later}); err != nil {
					t.Fatal(err)
				}
			}
		}
		equalChecksums(t, from.shard, to.shard)
		sameContents(t, sharedContents(t, to), sharedContents(t, from))
	})
}

// A part with keys outside its bounds is rejected even if the manifest agrees with it.
func TestPartWithForeignKeysRefused(t *testing.T) {
	from, _, m := filled(t)
	to := openReplica(t, NewCrashableMemFS())
	defer to.close(t)
	k := record.Key{Subject: "90", Table: record.Demographics}
	for _, c := range []struct {
		name string
		key  []byte
	}{
		{"no record's key", append(appendSlot(nil, 0), 1)},
		{"a record without a version", appendRecord(nil, k)},
		{"another shard's posting", appendPosting(nil, 0, record.Posting{Field: 1, Value: []byte("v")}, k)},
	} {
		bad := m
		bad.Parts = slices.Clone(m.Parts)
		n := slices.IndexFunc(m.Parts, func(p PartInfo) bool {
			return p.low[0] == c.key[0] && bytes.Compare(c.key, p.high) < 0
		})
		w := newTableWriter(from.store, m.Parts[n].span())
		must(t, w.set(c.key, []byte("value")))
		table, err := w.close()
		must(t, err)
		sum := newPartSum()
		sum.add(pair{key: c.key, value: []byte("value")})
		bad.Parts[n] = sum.part(m.Parts[n].low, m.Parts[n].high)
		i, err := to.store.Import(bad)
		must(t, err)
		if err := i.Add(n, appendChecksum(table)); !errors.Is(err, ErrPart) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// A restore does not compare the records with the manifest, but checks all else.
func TestAddVerifiedChecksBlocksBoundsAndMetadata(t *testing.T) {
	_, snapshot, m := filled(t)
	to := openReplica(t, NewCrashableMemFS())
	defer to.close(t)
	m.Parts = slices.Clone(m.Parts)
	m.Parts[0].Sum++
	m.Term++
	i, err := to.store.Import(m)
	must(t, err)
	first, err := snapshot.Part(0)
	must(t, err)
	flipped := bytes.Clone(first[:len(first)-trailerBytes])
	flipped[0] ^= 1
	meta := slices.IndexFunc(m.Parts, func(p PartInfo) bool { return p.low[0] == spaceState })
	metadata, err := snapshot.Part(meta)
	must(t, err)
	for what, err := range map[string]error{
		"other records, with the full check": i.Add(0, first),
		"a corrupt block":                    i.AddVerified(0, appendChecksum(flipped)),
		"another part":                       i.AddVerified(1, first),
		"other metadata":                     i.AddVerified(meta, metadata),
	} {
		if !errors.Is(err, ErrPart) {
			t.Errorf("%s: %v", what, err)
		}
	}
	must(t, i.AddVerified(0, first))
}
