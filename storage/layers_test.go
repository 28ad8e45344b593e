package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// layersOf lists a shard's layers, and passes the manifest through its encoding.
func layersOf(t *testing.T, s *Shard) (*Layers, Manifest) {
	t.Helper()
	layers, err := s.Layers()
	must(t, err)
	m, err := layers.Manifest(t.Context())
	must(t, err)
	m, err = DecodeManifest(m.AppendBinary(nil))
	must(t, err)
	return layers, m
}

func partOf(l *Layers, number int) (part []byte, err error) {
	err = l.WritePart(number, func(piece []byte) error {
		part = append(part, piece...)
		return nil
	})
	return part, err
}

// receiveLayers returns an importer that has all of a shard's layers.
func receiveLayers(t *testing.T, from *Shard, to *Store) *Importer {
	t.Helper()
	layers, m := layersOf(t, from)
	defer func() { must(t, layers.Close()) }()
	i, err := to.Import(m)
	must(t, err)
	for _, n := range i.Missing() {
		part, err := partOf(layers, n)
		must(t, err)
		must(t, i.Add(n, part))
	}
	return i
}

func copyLayers(t *testing.T, from *Shard, to *Store) {
	t.Helper()
	_, err := receiveLayers(t, from, to).Commit(nil)
	must(t, err)
}

// compact rewrites the tables of a span into the lowest level.
func compact(t *testing.T, s *Store, part span) {
	t.Helper()
	s.schedulers[0].rewriting.Store(true)
	defer s.schedulers[0].rewriting.Store(false)
	must(t, rewriteSpan(t.Context(), s.state, part))
}

// contentsIn returns a store's keys and values in the given spans.
func contentsIn(t *testing.T, s *Store, spans ...span) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, each := range spans {
		for kv, err := range scan(s.state, each) {
			must(t, err)
			all[string(kv.key)] = string(kv.value)
		}
	}
	return all
}

// withOwnKey encrypts a file system with a key that no other has.
func withOwnKey(t *testing.T, below FS, number int) FS {
	t.Helper()
	keys, err := sealed.OpenKeyring(t.Context(), numberedKey(number))
	must(t, err)
	return sealed.New(below, keys, sealed.Options{})
}

type numberedKey int

// Read implements sealed.Source.
func (k numberedKey) Read(context.Context) ([]byte, error) {
	return fmt.Appendf(nil, "1 %04d%s", int(k), testKey[4:]), nil
}

// randomStore has three shards of four slots, whose keys a test writes directly. That gives its tables every shape.
type randomStore struct {
	*Store
	t      *testing.T
	random *rand.Rand
	held   []*pebble.Snapshot // they make compactions keep old entries
}

const randomShards = 3

func (s *randomStore) shard(id ShardID) *Shard {
	shard, err := s.Shard(id, record.Slot(4*id), record.Slot(4*id+3))
	must(s.t, err)
	return shard
}

// key returns one of a few hundred keys. It is a record's, with one of several versions, or a posting's.
func (s *randomStore) key(posting bool) []byte {
	if posting {
		return append(appendSpace(nil, spacePosting, ShardID(1+s.random.IntN(randomShards))), byte(s.random.IntN(20)))
	}
	key := appendSlotTable(nil, record.Slot(4+s.random.IntN(4*randomShards)), record.Demographics)
	key = appendPart(appendPart(key, fmt.Sprint(s.random.IntN(4))), "")
	return appendVersion(key, s.random.Uint64N(3))
}

// span returns a range of keys that begins and ends between records.
func (s *randomStore) span() span {
	posting := s.random.IntN(3) == 0
	for {
		low, high := s.key(posting), s.key(posting)
		if r := (span{low[:recordSplit(low)], high[:recordSplit(high)]}); !r.isEmpty() {
			return r
		}
	}
}

// write sets and deletes some keys in a span, and may delete any range.
func (s *randomStore) write(near span) {
	t, db := s.t, s.state
	for range s.random.IntN(120) {
		key := s.key(near.low[0] == spacePosting)
		switch n := s.random.IntN(100); {
		case n < 1:
			r := s.span()
			must(t, db.DeleteRange(r.low, r.high, pebble.NoSync))
		case n < 3 && len(s.held) < 2:
			s.held = append(s.held, pebbleOf(db).NewSnapshot())
		case !near.has(key):
		case n < 30:
			must(t, db.Delete(key, pebble.NoSync))
		default:
			must(t, db.Set(key, fmt.Append(nil, s.random.Uint32()), pebble.NoSync))
		}
	}
}

// change writes some neighbouring keys, and then may flush or compact them.
func (s *randomStore) change() {
	t, db, near := s.t, s.state, s.span()
	s.write(near)
	switch s.random.IntN(8) {
	case 0:
		s.release()
		compact(t, s.Store, near)
	case 1:
		must(t, db.RangeKeyDelete(near.low, near.high, pebble.NoSync))
	case 2, 3:
		must(t, db.Compact(t.Context(), near.low, near.high, false))
	case 4, 5, 6:
		must(t, db.Flush())
	}
}

func (s *randomStore) release() {
	for _, snapshot := range s.held {
		must(s.t, snapshot.Close())
	}
	s.held = nil
}

// tableKinds counts the tables that a test has copied.
type tableKinds struct{ whole, rewritten, virtual, highestLayer int }

func (k *tableKinds) count(t *testing.T, s *Shard) {
	layers, m := layersOf(t, s)
	defer func() { must(t, layers.Close()) }()
	k.highestLayer = max(k.highestLayer, len(stackLayers(m.Parts)))
	for n, table := range layers.tables {
		must(t, readTable(layers.shard.store, table, func(file *tableFile) error {
			whole, err := canSendWhole(table, file, m.Parts[n].span())
			switch {
			case whole:
				k.whole++
			case table.Virtual:
				k.virtual++
			default:
				k.rewritten++
			}
			return err
		}))
	}
}

// Stores with different keys change at random and copy shards to each other. Each copy equals its source, also once it
// is compacted, and leaves the receiver's other shards alone.
func TestLayersEqualTheirSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, copyBetweenRandomStores)
}

func copyBetweenRandomStores(t *testing.T) {
	var kinds tableKinds
	for seed := range uint64(testenv.Size(10, 300)) {
		random := rand.New(rand.NewPCG(seed, 17))
		var stores []*randomStore
		for n, fs := range []FS{NewMemFS(), withOwnKey(t, NewMemFS(), 1), withOwnKey(t, NewMemFS(), 2)} {
			store, err := Open(fmt.Sprint("data", n), Options{FS: fs, CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
			must(t, err)
			stores = append(stores, &randomStore{Store: store, t: t, random: random})
		}
		for index := uint64(1); index <= 25; index++ {
			random.Shuffle(len(stores), func(i, j int) { stores[i], stores[j] = stores[j], stores[i] })
			from, to, id := stores[0], stores[1], ShardID(1+random.IntN(randomShards))
			for range random.IntN(5) {
				from.change()
				to.change()
			}
			for range random.IntN(4) { // fewer than make a compaction due
				from.write(allKeys())
				must(t, from.Flush())
			}
			_, err := from.shard(id).Apply(index, 1, nil)
			must(t, err)
			spans := replicatedSpans(id, from.shard(id).Bounds())
			want := contentsIn(t, to.Store, allKeys())
			maps.DeleteFunc(want, func(key, _ string) bool {
				return slices.ContainsFunc(spans, func(s span) bool { return s.has([]byte(key)) })
			})
			maps.Copy(want, contentsIn(t, from.Store, spans...))
			kinds.count(t, from.shard(id))
			copyLayers(t, from.shard(id), to.Store)
			if !maps.Equal(contentsIn(t, to.Store, allKeys()), want) {
				t.Fatalf("seed %d: copy %d differs from its source, or has changed a neighbour", seed, index)
			}
			if index%5 != 0 {
				continue
			}
			compact(t, to.Store, allKeys())
			if !maps.Equal(contentsIn(t, to.Store, allKeys()), want) {
				t.Fatalf("seed %d: copy %d differs once it is compacted", seed, index)
			}
		}
		for _, s := range stores {
			s.release()
			must(t, s.Close())
		}
	}
	t.Logf("copied %+v", kinds)
	if kinds.whole < 20 || kinds.rewritten < 20 || kinds.virtual < 20 || kinds.highestLayer < 3 {
		t.Error("too few kinds of table were copied")
	}
}

// At each stage of a split and of a merge, a store that holds an earlier stage becomes equal to the source.
func TestLayersDuringSplitsAndMerges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, copyDuringSplitsAndMerges)
}

func copyDuringSplitsAndMerges(t *testing.T) {
	for seed := range uint64(testenv.Size(1, 10)) {
		r := newSplitRun(t, seed)
		to := openOn(t, withOwnKey(t, NewMemFS(), 1))
		follow := func() {
			r.work(40)
			from := r.split.store
			if r.random.IntN(3) == 0 {
				compact(t, from, allKeys())
			}
			for _, id := range to.store.ShardIDs() {
				if !from.Has(id) {
					must(t, to.store.DropShard(id))
				}
			}
			for _, id := range slices.Sorted(slices.Values(from.ShardIDs())) {
				copyLayers(t, from.LookupShard(id), to.store)
			}
			sameContents(t, sharedContents(t, to), sharedContents(t, r.split))
			completeDirectory(t, to.store)
			r.check(to.store)
		}
		r.work(600)
		follow()
		for _, kind := range []record.Kind{record.KindPrepareSplit, record.KindSplit} {
			r.must(1, splitCommand(kind, 0, 2))
			follow()
			r.sortOn(1, follow)
		}
		r.merge(2, 1)
		follow()
		r.sortOn(1, follow)
		if b := to.shard.Bounds(); b.Absorbed != 2 || b.MigratingKeys() {
			t.Errorf("in the end the copy is %+v", b)
		}
		to.close(t)
	}
}

// Pebble would ingest a table whose first and last keys have no sequence number, although one in between is hidden.
func TestATableIsNotJudgedByItsEnds(t *testing.T) { synctest.Test(t, copyTableWithHiddenKeys) }

func copyTableWithHiddenKeys(t *testing.T) {
	from, to := openOn(t, NewMemFS()), openOn(t, NewMemFS())
	defer func() { from.close(t); to.close(t) }()
	db, postings := from.store.state, spaceSpan(spacePosting, 1)
	key := func(name byte) []byte { return append(appendSpace(nil, spacePosting, 1), name) }
	must(t, db.Flush()) // so that the table has only postings
	for _, name := range []byte("abcd") {
		must(t, db.Set(key(name), []byte("old"), pebble.NoSync))
	}
	compact(t, from.store, postings)
	held := pebbleOf(db).NewSnapshot()
	defer held.Close()
	must(t, db.DeleteRange(key('b'), key('c'), pebble.NoSync))
	must(t, db.Set(key('c'), []byte("new"), pebble.NoSync))
	must(t, db.Compact(t.Context(), postings.low, postings.high, false))
	_, err := from.shard.Apply(1, 1, nil)
	must(t, err)
	copyLayers(t, from.shard, to.store)
	sameContents(t, contentsIn(t, to.store, postings), contentsIn(t, from.store, postings))
}

// Layers keep their files through compactions, a rewrite waits for them, and only changed tables are sent again.
func TestLayersOutliveCompactions(t *testing.T) { synctest.Test(t, copyDuringCompactions) }

func copyDuringCompactions(t *testing.T) {
	from, to := openOn(t, NewMemFS()), openOn(t, NewMemFS())
	defer func() { from.close(t); to.close(t) }()
	_, err := from.shard.ApplyBatch(changes(1, 40))
	must(t, err)
	stored := len(receiveLayers(t, from.shard, to.store).have)
	_, err = from.shard.ApplyBatch(changes(41, 50))
	must(t, err)
	want := sharedContents(t, from)
	layers, m := layersOf(t, from.shard)
	i, err := to.store.Import(m)
	must(t, err)
	if missing := i.Missing(); len(missing) == 0 || len(missing) != len(m.Parts)-stored {
		t.Errorf("%d of %d parts are missing, although %d were stored", len(missing), len(m.Parts), stored)
	}
	_, err = from.shard.ApplyBatch(changes(51, 60))
	must(t, err)
	last, err := from.store.flushTables(t.Context(), StateDir, from.store.state)
	must(t, err)
	compact(t, from.store, allKeys())
	synctest.Wait() // for the deletion of obsolete files
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := from.store.awaitReplacement(ended, StateDir, from.store.state, last); !errors.Is(err, context.Canceled) {
		t.Errorf("a rewrite does not wait for the files of layers: %v", err)
	}
	for _, n := range i.Missing() {
		part, err := partOf(layers, n)
		must(t, err)
		must(t, i.Add(n, part))
	}
	must(t, layers.Close())
	must(t, from.store.awaitReplacement(t.Context(), StateDir, from.store.state, last))
	_, err = i.Commit(nil)
	must(t, err)
	sameContents(t, sharedContents(t, to), want)
}

// Two stores number their tables alike, so the parts of one are of no use for the other's layers.
func TestLayersOfAnotherStoreAreNotReused(t *testing.T) {
	to := openOn(t, NewMemFS())
	defer to.close(t)
	for range 2 {
		from := openOn(t, NewMemFS())
		_, err := from.shard.ApplyBatch(changes(1, 20))
		must(t, err)
		layers, m := layersOf(t, from.shard)
		must(t, layers.Close())
		i, err := to.store.Import(m)
		must(t, err)
		if len(i.Missing()) != len(m.Parts) {
			t.Errorf("only %d of %d parts are missing", len(i.Missing()), len(m.Parts))
		}
		receiveLayers(t, from.shard, to.store)
		from.close(t)
	}
}

func TestLayersLowerTheRewriteProgress(t *testing.T) {
	done := func(id uint64) RewriteProgress { return RewriteProgress{ID: id, Done: true} }
	for name, c := range map[string]struct {
		source, receiver, want RewriteProgress
		replayed               bool
	}{
		"a clean source":          {source: done(9), receiver: done(9), want: done(9)},
		"a source that is ahead":  {source: done(9), receiver: RewriteProgress{ID: 7}, want: RewriteProgress{ID: 7}},
		"a source that is behind": {source: done(5), receiver: done(9), want: done(5)},
		"a source in its rewrite": {source: RewriteProgress{ID: 9, Earlier: 5}, receiver: done(9), want: done(5)},
		"both in their rewrites": {
			source: RewriteProgress{ID: 9, Earlier: 5}, receiver: RewriteProgress{ID: 9, Earlier: 3}, want: done(3),
		},
		"a source without a rewrite":   {receiver: done(9)},
		"a source that replayed a log": {source: done(9), replayed: true, receiver: done(9)},
	} {
		from, to := openOn(t, NewMemFS()), openReplica(t, NewCrashableMemFS())
		_, err := from.shard.ApplyBatch(changes(1, 3))
		must(t, errors.Join(err, from.store.saveRewrite(c.source), to.store.saveRewrite(c.receiver), to.store.Flush()))
		if c.replayed {
			must(t, from.store.Log(1).Append(1, entriesFor(1, 1, 3)))
		}
		receiveLayers(t, from.shard, to.store)
		to = to.crash(t, 0)
		if got, err := to.store.LastRewrite(); err != nil || got.ID != c.want.ID || got.Done != c.want.Done {
			t.Errorf("%s: the receiver's progress is %+v, want %+v: %v", name, got, c.want, err)
		}
		from.close(t)
		to.close(t)
	}
}

func TestLayersOutsideTheShardAreRejected(t *testing.T) {
	for name, s := range map[string]span{
		"a neighbour's slot":  slotSpan(3, 4),
		"another's postings":  spaceSpan(spacePosting, 2),
		"the metadata":        spaceSpan(spaceState, 1),
		"the local values":    spaceSpan(spaceLocal, 1),
		"a span without keys": slotSpan(2, 1),
	} {
		m := Manifest{Shard: 1, Bounds: Bounds{High: 3}, Index: math.MaxInt64, Layered: true}
		m.Parts = []PartInfo{{low: s.low, high: s.high}}
		if _, err := DecodeManifest(m.AppendBinary(nil)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
