package storage

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"

	"vertebra/storage/record"
)

var mergeSeeds = flag.Int("merge-seeds", 1, "how many histories TestMergedShardsEqualTheWhole plays")

// on applies a command to the given shard.
func (r *splitRun) on(id ShardID, c record.Command) record.Result {
	r.t.Helper()
	encoded, err := c.AppendBinary(nil)
	c, failed := record.DecodeCommand(encoded)
	r.index++
	results, refused := r.split.store.LookupShard(id).Apply(r.index, 1, []record.Command{c})
	if err := errors.Join(err, failed, refused); err != nil {
		r.t.Fatal(err)
	}
	return results[0]
}

func (r *splitRun) must(id ShardID, c record.Command) {
	r.t.Helper()
	if r.on(id, c).Conflict != nil {
		r.t.Fatalf("shard %d refuses a command of kind %d", id, c.Kind)
	}
}

func (r *splitRun) sortOn(id ShardID, between func()) (commands int) {
	for ; r.split.store.LookupShard(id).Bounds().MigratingKeys(); commands++ {
		r.on(id, record.Command{Kind: record.KindMigrateKeys})
		between()
	}
	return commands
}

// halve runs every step of a split.
func (r *splitRun) halve(id, makes ShardID) {
	generation := r.split.store.LookupShard(id).Bounds().Generation
	for _, kind := range []record.Kind{record.KindPrepareSplit, record.KindSplit} {
		r.must(id, splitCommand(kind, generation, uint16(makes)))
		r.sortOn(id, func() {})
	}
}

func (r *splitRun) freeze(id, into ShardID) record.Command {
	merge := record.Merge{Generation: r.split.store.LookupShard(id).Bounds().Generation, With: uint16(into)}
	return record.Command{Kind: record.KindFreeze, Floor: math.MaxUint64, Merge: merge}
}

func (r *splitRun) absorb(id, into ShardID) record.Command {
	store := r.split.store
	merge := record.Merge{Generation: store.LookupShard(into).Bounds().Generation, With: uint16(id), Frozen: store.LookupShard(id).Bounds().FrozenAt}
	return record.Command{Kind: record.KindAbsorb, Merge: merge}
}

func (r *splitRun) merge(id, into ShardID) {
	r.must(id, r.freeze(id, into))
	r.must(into, r.absorb(id, into))
}

// Through splits and merges in both directions, interleaved with writes and garbage collection, the shards together
// equal a reference shard that is never split.
func TestMergedShardsEqualTheWhole(t *testing.T) {
	for seed := range uint64(*mergeSeeds) {
		r := newSplitRun(t, seed)
		between := func() {
			r.work(60)
			if got, want := r.postings(r.split), r.postings(r.whole); !slices.Equal(got, want) {
				t.Fatalf("seed %d at %d: the shards show %d postings, the whole %d", seed, r.index, len(got), len(want))
			}
			r.check(r.split.store)
		}
		merge := func(id, into ShardID) (commands int) {
			r.work(200)
			r.merge(id, into)
			between()
			return r.sortOn(into, between)
		}
		r.work(900)
		r.halve(1, 2)
		r.halve(1, 32767) // its folded keys have long ordinals
		merge(32767, 2)
		r.halve(2, 4) // includes folded keys
		merge(2, 4)
		if commands := merge(4, 1); commands < 2 {
			t.Fatalf("seed %d: %d sort commands leave no change between two", seed, commands)
		}
		r.agree()
		if b := r.split.shard.Bounds(); b.Low != 0 || b.High != record.Slots-1 || b.Base().High != record.Slots/4-1 || len(r.split.store.ShardIDs()) != 1 {
			t.Errorf("in the end the shard is %+v, among %v", b, r.split.store.ShardIDs())
		}
	}
}

// versionWrite returns a command that writes a record version with a posting and an event.
func versionWrite(subject record.Subject, version uint64) record.Command {
	key := record.Key{Subject: subject, Table: record.RelatedPersons}
	return record.Command{Kind: record.KindMutation, Mutation: record.Mutation{
		Subject: subject, Reads: []record.Read{{Key: key, Version: version - 1}}, Events: []record.Event{{Type: "written", Subject: subject}},
		Writes: []record.Write{{Key: key, Version: version, Postings: []record.Posting{{Field: math.MaxUint16, Value: []byte{byte(version)}}}}},
	}}
}

func TestMergePreconditions(t *testing.T) {
	r := newSplitRun(t, 1)
	r.halve(1, 2)
	r.halve(1, 3) // slot order is now 1, 3, 2
	refused := func(what string, id ShardID, c record.Command) {
		if r.on(id, c).Conflict == nil {
			t.Fatalf("%s is not refused", what)
		}
	}
	r.must(2, versionWrite(upper(), 1))
	behindEvent, stale := r.freeze(2, 3), r.freeze(2, 3)
	behindEvent.Floor, stale.Merge.Generation = r.index-1, 0
	refused("a freeze that does not know of an event", 2, behindEvent)
	refused("a freeze of another generation", 2, stale)
	r.must(2, r.freeze(2, 3))
	refused("a second freeze", 2, r.freeze(2, 1))
	refused("a write to a frozen shard", 2, versionWrite(upper(), 2))
	refused("a collection in a frozen shard", 2, record.Command{Kind: record.KindCollect, Floor: r.index})
	refused("a division of a frozen shard", 2, splitCommand(record.KindPrepareSplit, 1, 4))

	absorb, conflicting := r.absorb(2, 3), r.absorb(2, 3)
	conflicting.Mutation = versionWrite(upper(), 7).Mutation
	results, err := r.split.store.LookupShard(3).Apply(absorb.Merge.Frozen, 1, []record.Command{absorb})
	if err != nil || results[0].Conflict == nil {
		t.Fatalf("a merge that is not above the freeze: %+v, %v", results, err)
	}
	refused("a merge whose mutation conflicts", 3, conflicting)
	other := absorb
	other.Merge.Frozen--
	marker := []record.Command{{Kind: record.KindMarker}}
	done, err := r.split.store.LookupShard(3).ApplyBatch([]Entry{{r.index + 1, 1, marker}, {r.index + 2, 1, []record.Command{other}}})
	r.index++
	if len(done) != 1 || !errors.Is(err, ErrNoNeighbour) {
		t.Fatalf("a merge with a state that is not here: %v, %v", done, err)
	}
	r.must(3, absorb)
	refused("the merge again", 3, absorb)
	refused("a freeze before the keys are folded in", 3, r.freeze(3, 1))
	refused("a division before the keys are folded in", 3, splitCommand(record.KindPrepareSplit, 3, 4))
	r.must(3, versionWrite(upper(), 2))
	r.sortOn(3, func() {})
	absorb.Merge.Generation = r.split.store.LookupShard(3).Bounds().Generation
	refused("the merge again, from a deposed leader that has seen its result", 3, absorb)
}

// When both logs use the same indexes, their events and markers do not collide, postings stay ordered, and heads cached
// before the split are ignored.
func TestAMergeKeepsBothShardsApart(t *testing.T) {
	for _, id := range []ShardID{2, 2047, 2048, 32767} {
		t.Run(fmt.Sprint(id), func(t *testing.T) { testMergeKeepsShardsApart(t, id) })
	}
}

func testMergeKeepsShardsApart(t *testing.T, absorbed ShardID) {
	r := newSplitRun(t, 1)
	lower := record.Subject("s")
	for lower.Slot() >= record.Slots/2 {
		lower += "s"
	}
	r.must(1, versionWrite(upper(), 1))
	r.must(1, versionWrite(lower, 1))
	r.halve(1, absorbed)
	r.must(absorbed, versionWrite(upper(), 2))
	r.index--
	r.must(1, versionWrite(lower, 2))
	at := r.index
	r.merge(absorbed, 1)
	r.must(1, versionWrite(upper(), 3))
	show := func() (postings []byte, events []string) {
		v, err := r.split.shard.View(r.index)
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		for p := range v.Postings(math.MaxUint16, nil, nil) {
			postings = append(postings, p.Value...)
		}
		for e := range v.Events(at - 1) {
			from, ordinal := EventOrigin(e.Ordinal)
			events = append(events, fmt.Sprint(e.Index-at, from, ordinal))
		}
		return postings, events
	}
	if postings, _ := show(); !bytes.Equal(postings, []byte{1, 1, 2, 2, 3}) {
		t.Errorf("before the keys are folded in the postings are %v", postings)
	}
	r.sortOn(1, func() {})
	r.must(1, record.Command{Kind: record.KindCollect, Floor: r.index})
	want := fmt.Sprintf("[0 0 0 0 %d 0 3 0 0]", absorbed)
	if postings, events := show(); !bytes.Equal(postings, []byte{2, 3}) || fmt.Sprint(events) != want {
		t.Errorf("the postings are %v, and the events %q", postings, events)
	}
}

// If a shard's ID ends in 0xff, the upper bound of its last field is too short to contain an ID.
func TestPostingsOfTheLastFieldWhileFolding(t *testing.T) {
	r := newSplitRun(t, 1)
	r.halve(1, 255)
	r.must(255, versionWrite(upper(), 1))
	r.merge(1, 255)
	v, err := r.split.store.LookupShard(255).View(r.index)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	found := 0
	for _, err := range v.Postings(math.MaxUint16, nil, nil) {
		found++
		if err != nil {
			t.Fatal(err)
		}
	}
	if found != 1 {
		t.Errorf("found %d postings", found)
	}
}

// Views from before a merge remain valid until the merged shard collects garbage, and cannot put stale versions in the
// cache.
func TestViewsOutlastAMerge(t *testing.T) {
	r := newSplitRun(t, 1)
	r.halve(1, 2)
	r.must(2, versionWrite(upper(), 1))
	ends, at := r.split.store.LookupShard(2), r.index
	r.must(1, record.Command{Kind: record.KindCollect, Floor: r.index + 1})
	version := func(v *View, err error) uint64 {
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		found, _, err := v.Get(record.Key{Subject: upper(), Table: record.RelatedPersons})
		if err != nil {
			t.Fatal(err)
		}
		return found.Version
	}
	old, err := ends.LazyView(at)
	r.merge(2, 1)
	r.must(1, versionWrite(upper(), 2))
	if _, err := ends.Apply(r.index, 1, []record.Command{{Kind: record.KindMarker}}); err != nil {
		t.Fatal(err)
	}
	r.sortOn(1, func() {})
	if got := []uint64{version(old, err), version(r.split.shard.AbsorbedShard().View(at)), version(r.split.shard.LazyView(r.index))}; !slices.Equal(got, []uint64{1, 1, 2}) {
		t.Errorf("the views show the versions %v", got)
	}
	r.must(1, record.Command{Kind: record.KindCollect, Floor: r.index})
	stored, err := r.split.store.OpenAllShards()
	if _, gone := ends.View(at); err != nil || len(stored) != 1 || !errors.Is(gone, ErrDropped) {
		t.Errorf("%d shards are stored (%v), and a view of the one that ended is %v", len(stored), err, gone)
	}
}

// A power loss at any step leaves either two complete shards or one, and replay reaches the same result.
func TestAMergeSurvivesALossOfPower(t *testing.T) {
	disk := NewCrashableMemFS()
	r := newSplitRun(t, 3)
	r.split.close(t)
	r.split = openReplica(t, disk)
	r.work(900)
	r.halve(1, 2)
	r.work(100)
	flush := func() {
		if err := r.split.store.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	flush()
	type step struct {
		shard ShardID
		entry Entry
	}
	var steps []step
	var crashes []*CrashableFS
	take := func(id ShardID, c record.Command) {
		r.must(id, c)
		steps, crashes = append(steps, step{id, Entry{r.index, 1, []record.Command{c}}}), append(crashes, CrashClone(disk, 50, r.index))
		flush()
	}
	take(2, r.freeze(2, 1))
	take(1, r.absorb(2, 1))
	if err := r.split.store.DropShard(2); err != nil {
		t.Fatal(err)
	}
	for r.split.shard.Bounds().MigratingKeys() {
		take(1, record.Command{Kind: record.KindMigrateKeys})
	}
	for _, crashed := range crashes {
		store, err := Open(r.split.store.dir, Options{FS: crashed})
		if err != nil {
			t.Fatal(err)
		}
		r.check(store)
		for _, s := range steps {
			if of := store.LookupShard(s.shard); of != nil && of.AppliedIndex() < s.entry.Index {
				if _, err := of.ApplyBatch([]Entry{s.entry}); err != nil {
					t.Fatal(err)
				}
			}
		}
		sameContents(t, sharedContents(t, &replica{store: store, shard: store.LookupShard(1)}), sharedContents(t, r.split))
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// A replica from before or during a split can import a snapshot from any step of the following merge. A store that
// still holds the absorbed shard must drop it first.
func TestCopiesAcrossAMerge(t *testing.T) {
	r := newSplitRun(t, 2)
	var copies []*Snapshot
	var want []map[string]string
	step := func() {
		contents := sharedContents(t, r.split)
		maps.DeleteFunc(contents, func(key, _ string) bool { return !holds(r.split.shard, []byte(key)) })
		copies, want = append(copies, snapshotOf(t, r.split.shard)), append(want, contents)
	}
	r.work(40)
	step()
	r.must(1, splitCommand(record.KindPrepareSplit, 0, 2))
	r.sortOn(1, func() {})
	step()
	r.must(1, splitCommand(record.KindSplit, 0, 2))
	r.sortOn(1, func() {})
	halves := []*Snapshot{snapshotOf(t, r.split.shard), snapshotOf(t, r.split.store.LookupShard(2))}
	r.merge(2, 1)
	step()
	r.sortOn(1, step)
	for from := range 3 {
		for to := max(from+1, 2); to < len(copies); to++ {
			behind := openReplica(t, NewCrashableMemFS())
			transfer(t, copies[from], behind.store)
			transfer(t, copies[to], behind.store)
			sameContents(t, sharedContents(t, behind), want[to])
			r.check(behind.store)
			behind.close(t)
		}
	}
	both := openReplica(t, NewCrashableMemFS())
	defer both.close(t)
	transfer(t, halves[0], both.store)
	transfer(t, halves[1], both.store)
	merged, err := copies[2].Manifest()
	if _, failed := both.store.Import(merged); err != nil || !errors.Is(failed, ErrShardRange) {
		t.Errorf("a copy over the shard that was absorbed: %v, %v", err, failed)
	}
	if err := both.store.DropShard(2); err != nil {
		t.Fatal(err)
	}
	transfer(t, copies[2], both.store)
	sameContents(t, sharedContents(t, both), want[2])
	for _, c := range append(copies, halves...) {
		c.Close()
	}
}
