package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// namedStore is a store of equal shards, whose records each have a posting of their name in a field of the directory.
type namedStore struct {
	t     *testing.T
	fs    *CrashableFS
	store *Store
	index uint64 // of the last entry in any shard
}

func newNamedStore(t *testing.T, shards int) *namedStore {
	s := &namedStore{t: t, fs: NewCrashableMemFS()}
	s.open()
	t.Cleanup(func() { must(t, s.store.Close()) })
	for i := range shards {
		low, end := record.Slot(i*record.Slots/shards), record.Slot((i+1)*record.Slots/shards)
		_, err := s.store.Shard(ShardID(i+1), low, end-1)
		must(t, err)
		s.apply(ShardID(i+1), record.Command{Kind: record.KindMarker})
	}
	must(t, s.store.Flush())
	return s
}

func (s *namedStore) open() {
	var err error
	s.store, err = Open("data", Options{FS: on(s.fs), CacheBytes: 4 << 20})
	must(s.t, err)
	s.shards()
}

func (s *namedStore) shards() []*Shard {
	shards, err := s.store.OpenAllShards()
	must(s.t, err)
	return shards
}

func (s *namedStore) apply(id ShardID, c record.Command) record.Result {
	s.index++
	results, err := s.store.LookupShard(id).Apply(s.index, 1, []record.Command{c})
	must(s.t, err)
	return results[0]
}

// name gives a subject a name, unless no shard can write it.
func (s *namedStore) name(subject record.Subject, names ...string) {
	w := record.Write{Key: record.Key{Subject: subject, Table: record.Demographics}, Version: 1, Document: []byte("d")}
	for _, name := range names {
		w.Postings = append(w.Postings, record.Posting{Field: record.FieldNameAndBirth, Value: []byte(name)})
	}
	for _, id := range s.store.ShardIDs() {
		if s.store.LookupShard(id).Bounds().Owns(subject.Slot()) {
			s.apply(id, record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: subject, Writes: []record.Write{w}}})
		}
	}
}

// find returns the subjects with a posting of the name, and the shards that it visited. It calls done with the group
// before closing it.
func (s *namedStore) find(name string, useDirectory bool, done func(*ViewGroup)) (subjects []string, visited int) {
	var views []*View
	for _, shard := range s.shards() {
		v, err := shard.LazyView(shard.AppliedIndex())
		must(s.t, err)
		views = append(views, v)
	}
	g, err := GroupViews(views)
	must(s.t, err)
	defer g.Close()
	defer done(g)
	low, high := []byte(name), []byte(name+"\x00")
	holders, err := g.Holders(record.FieldNameAndBirth, low, high)
	must(s.t, err)
	for _, v := range views {
		if useDirectory && !holders.MayInclude(v) {
			continue
		}
		visited++
		for p, err := range v.Postings(record.FieldNameAndBirth, low, high) {
			must(s.t, err)
			subjects = append(subjects, string(p.Key.Subject))
		}
	}
	return subjects, visited
}

func (s *namedStore) findings() (problems []Problem) {
	_, err := s.store.Check(CheckOptions{OnFinding: func(f Finding) { problems = append(problems, f.Problem) }})
	must(s.t, err)
	return problems
}

func (s *namedStore) directoryKeys() (keys [][]byte) {
	for kv, err := range scan(s.store.state, within([]byte{spaceDirectory})) {
		must(s.t, err)
		keys = append(keys, slices.Clone(kv.key))
	}
	return keys
}

func TestLookupSeeksDoNotGrowWithShards(t *testing.T) {
	for _, shards := range []int{6, 96} {
		s := newNamedStore(t, shards)
		for i := range 300 {
			s.name(record.Subject(fmt.Sprint("s", i)), fmt.Sprint("name", i))
		}
		if _, visited := s.find("name7", true, func(*ViewGroup) {}); visited != shards {
			t.Errorf("without a directory, a lookup visited %d of %d shards", visited, shards)
		}
		completeDirectory(t, s.store)
		found, visited := s.find("name7", true, func(g *ViewGroup) {
			if slices.ContainsFunc(g.views, func(v *View) bool { return v.own.it != nil }) {
				t.Errorf("%d shards: a view has opened its own iterator", shards)
			}
			if seeks := g.spare.Stats().ForwardSeekCount[pebble.InterfaceCall]; seeks != 2 {
				t.Errorf("%d shards: %d seeks, want one in the directory and one in a shard", shards, seeks)
			}
		})
		if !slices.Equal(found, []string{"s7"}) || visited != 1 {
			t.Errorf("%d shards: found %v in %d of them", shards, found, visited)
		}
	}
}

func TestGroupRejectsACollectedView(t *testing.T) {
	s := newNamedStore(t, 1)
	s.name("s", "ann")
	v, err := s.store.LookupShard(1).LazyView(s.index)
	must(t, err)
	s.name("s", "bob")
	s.apply(1, record.Command{Kind: record.KindCollect, Floor: s.index})
	g, err := GroupViews([]*View{v})
	if err == nil {
		g.Close() // otherwise closing the store would hang
	}
	if !errors.Is(err, ErrViewsChanged) {
		t.Errorf("a view whose postings were collected before the iterator was created: %v", err)
	}
}

func TestCheckFindsAWrongDirectory(t *testing.T) {
	s := newNamedStore(t, 3)
	completeDirectory(t, s.store)
	s.name("s", "ann")
	key := s.directoryKeys()[0]
	must(t, s.store.state.Delete(key, pebble.NoSync))
	if got := s.findings(); !slices.Equal(got, []Problem{ProblemDirectoryMissing}) {
		t.Errorf("without the key: %v", got)
	}
	s.name("s", "bob")
	s.apply(s.shards()[record.Subject("s").Slot()*3/record.Slots].id, record.Command{Kind: record.KindCollect, Floor: s.index})
	must(t, s.store.state.Set(key, nil, pebble.NoSync))
	if got := s.findings(); !slices.Equal(got, []Problem{ProblemDirectorySurplus}) {
		t.Errorf("with the key of a collected posting: %v", got)
	}
}

// An earlier release applies entries without the directory until its cluster rejects it.
func TestDirectoryIsRepairedAfterAnEarlierRelease(t *testing.T) {
	s := newNamedStore(t, 4)
	completeDirectory(t, s.store)
	s.store.directory.complete.Store(nil)
	s.name("s", "ann")
	must(t, s.store.Close())
	s.open()
	for range 2 {
		if found, visited := s.find("ann", true, func(*ViewGroup) {}); len(found) != 1 || visited != 1 {
			t.Errorf("found %v in %d shards", found, visited)
		}
		completeDirectory(t, s.store)
	}
	if problems := s.findings(); problems != nil || len(s.directoryKeys()) != 1 {
		t.Errorf("after the repair: %v, with the keys %q", problems, s.directoryKeys())
	}
}

// The directory holds names, so it must not outlive the shard that had them.
func TestRepairRemovesTheKeysOfADroppedShard(t *testing.T) {
	s := newNamedStore(t, 1)
	completeDirectory(t, s.store)
	s.name("s", "ann")
	must(t, s.store.DropShard(1))
	completeDirectory(t, s.store)
	if len(s.directoryKeys()) != 0 {
		t.Errorf("the directory still has %q", s.directoryKeys())
	}
}

// directoryRun changes a store in every way that affects postings.
type directoryRun struct {
	*namedStore
	rng    *rand.Rand
	nextID ShardID
}

const directoryRunNames = 4000

func (r *directoryRun) write() {
	var names []string
	for range 12 {
		names = append(names, fmt.Sprint("name", r.rng.IntN(directoryRunNames)))
	}
	r.name(record.Subject(fmt.Sprint("s", r.rng.IntN(600))), names...)
}

// change makes one random change. A split or merge takes several, so that other changes happen in between.
func (r *directoryRun) change() {
	shards := r.shards()
	shard := shards[r.rng.IntN(len(shards))]
	id, b := shard.id, shard.Bounds()
	switch choice := r.rng.IntN(20); {
	case b.MergeTarget != 0:
		into := r.store.LookupShard(b.MergeTarget)
		merge := record.Merge{Generation: into.Bounds().Generation, With: uint16(id), Frozen: b.FrozenAt}
		r.apply(into.id, record.Command{Kind: record.KindAbsorb, Merge: merge})
	case choice < 8 && b.MigratingKeys():
		r.apply(id, record.Command{Kind: record.KindMigrateKeys})
	case choice < 8 && b.PendingChild != 0:
		r.apply(id, splitCommand(record.KindSplit, b.Generation, uint16(b.PendingChild)))
	case choice < 2 && len(shards) < 6:
		r.nextID++
		r.apply(id, splitCommand(record.KindPrepareSplit, b.Generation, uint16(r.nextID)))
	case choice < 5:
		r.freeze(shard, shards)
	case choice < 7:
		r.replace(shard, choice == 6)
	case choice < 11:
		r.apply(id, record.Command{Kind: record.KindCollect, Floor: r.index})
	case choice == 11 && r.rng.IntN(4) == 0:
		keep := [][]record.Table{nil, {record.Demographics}}[r.rng.IntN(2)]
		r.apply(id, record.Command{Kind: record.KindWipe, Keep: keep})
	default:
		for range 20 {
			r.write()
		}
	}
}

// freeze begins to merge a shard into its lower neighbour, unless few shards are left or another merge is pending.
func (r *directoryRun) freeze(shard *Shard, shards []*Shard) {
	lower := slices.IndexFunc(shards, func(s *Shard) bool { return s.Bounds().High+1 == shard.Bounds().Low })
	pending := slices.ContainsFunc(shards, func(s *Shard) bool { return s.Bounds().MergeTarget != 0 || s.Bounds().PendingChild != 0 })
	if lower >= 0 && !pending && len(shards) > minDirectoryShards {
		merge := record.Merge{Generation: shard.Bounds().Generation, With: uint16(shards[lower].id)}
		r.apply(shard.id, record.Command{Kind: record.KindFreeze, Floor: r.index, Merge: merge})
	}
}

// replace imports a snapshot that has other postings than the shard, optionally after dropping the shard.
func (r *directoryRun) replace(shard *Shard, drop bool) {
	if shard.Bounds().Folding() {
		return
	}
	other := newNamedStore(r.t, 0)
	snapshot := snapshotOf(r.t, shard)
	source := transfer(r.t, snapshot, other.store)
	must(r.t, snapshot.Close())
	other.index = r.index
	for run, n := (directoryRun{namedStore: other, rng: r.rng}), 0; n < 40; n++ {
		run.write()
	}
	other.apply(shard.id, record.Command{Kind: record.KindCollect, Floor: other.index})
	r.index = other.index
	if drop {
		must(r.t, r.store.DropShard(shard.id))
	}
	snapshot = snapshotOf(r.t, source)
	transfer(r.t, snapshot, r.store)
	must(r.t, snapshot.Close())
}

// verify checks the store, and that the directory changes no result.
func (r *directoryRun) verify() (skipped bool) {
	if problems := r.findings(); problems != nil {
		r.t.Fatalf("at %d: %v", r.index, problems[0])
	}
	for range 10 {
		name := fmt.Sprint("name", r.rng.IntN(directoryRunNames))
		got, visited := r.find(name, true, func(*ViewGroup) {})
		want, all := r.find(name, false, func(*ViewGroup) {})
		skipped = skipped || visited < all
		if !slices.Equal(got, want) {
			r.t.Fatalf("at %d: with the directory %v, without it %v", r.index, got, want)
		}
	}
	return skipped
}

// The directory never hides a posting or keeps a surplus one, whatever happens between the steps of its repair.
func TestDirectoryMatchesPostings(t *testing.T) {
	for seed := range testenv.Size[uint64](1, 4) {
		r := &directoryRun{namedStore: newNamedStore(t, 4), rng: rand.New(rand.NewPCG(seed, 2)), nextID: 4}
		for range 500 { // enough for a repair to take several steps
			r.write()
		}
		must(t, r.store.Flush())
		interrupted, used := 0, false
		for round := range testenv.Size(4, 12) {
			must(t, r.store.EnableDirectory())
			must(t, r.store.RepairDirectory(func() error {
				interrupted++
				r.change()
				return nil
			}))
			for range 2 {
				used = r.verify() || used
				r.change()
				r.change()
			}
			if round%4 == 3 {
				crashed := CrashClone(r.fs, 50, seed)
				must(t, r.store.Close())
				r.fs = crashed
				r.open()
				r.verify()
			}
		}
		if interrupted < 5 || !used {
			t.Errorf("seed %d: %d changes during repairs; a lookup skipped a shard: %v", seed, interrupted, used)
		}
	}
}
