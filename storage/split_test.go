package storage

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// splitRun applies the same commands to a store that splits its shard and to a reference store that does not. Both
// halves use the reference's log indexes, so their keys must be equal apart from the shard ID.
type splitRun struct {
	t            *testing.T
	random       *rand.Rand
	split, whole *replica
	index        uint64
	log          []Entry // of shard 1
	versions     map[record.Key]uint64
}

func newSplitRun(t *testing.T, seed uint64) *splitRun {
	r := &splitRun{
		t: t, random: rand.New(rand.NewPCG(seed, 1)), versions: map[record.Key]uint64{},
		split: openReplica(t, NewCrashableMemFS()), whole: openReplica(t, NewCrashableMemFS()),
	}
	t.Cleanup(func() { r.split.close(t); r.whole.close(t) })
	return r
}

// apply applies a command to the reference and to the halves that it affects.
func (r *splitRun) apply(c record.Command) (result record.Result) {
	r.t.Helper()
	r.index++
	halves, err := r.split.store.OpenAllShards()
	if len(halves) == 0 {
		halves = []*Shard{r.split.shard}
	}
	ofSplit := c.Kind == record.KindPrepareSplit || c.Kind == record.KindMigrateKeys || c.Kind == record.KindSplit
	if !ofSplit {
		halves = append(halves, r.whole.shard)
	}
	for _, s := range halves {
		if c.Kind == record.KindMutation && !s.Bounds().Owns(c.Mutation.Subject.Slot()) || ofSplit && s.id != 1 {
			continue
		}
		if s == r.split.shard {
			r.log = append(r.log, Entry{r.index, 1, []record.Command{c}})
		}
		results, failed := s.Apply(r.index, 1, []record.Command{c})
		if err := errors.Join(err, failed); err != nil {
			r.t.Fatal(err)
		}
		result = results[0]
	}
	return result
}

// work applies random changes, including deletions, outcomes and garbage collection.
func (r *splitRun) work(changes int) {
	for range changes {
		if r.random.IntN(40) == 0 {
			r.apply(record.Command{Kind: record.KindCollect, Floor: r.index - min(r.index, r.random.Uint64N(400))})
			continue
		}
		key := record.Key{Subject: record.Subject(fmt.Sprint("s", r.random.IntN(600))), Table: record.Demographics}
		write := record.Write{Key: key}
		if r.random.IntN(8) > 0 {
			write.Version, write.Body, write.Document = r.versions[key]+1, []byte("body"), fmt.Append(nil, "document", r.index)
			for field := range uint16(8) {
				write.Postings = append(write.Postings, record.Posting{Field: field, Value: []byte{byte(r.random.IntN(3))}, Covers: field == 1})
			}
		}
		r.versions[key] = write.Version
		r.apply(record.Command{Kind: record.KindMutation, Mutation: record.Mutation{
			Subject: key.Subject, Time: int64(r.index) * outcomeLife / 300, Writes: []record.Write{write},
			Request: record.RequestID{1, byte(r.index), byte(r.index >> 8)},
		}})
	}
	checkSiftOfStore(r.t, r.split.store)
}

// sort completes key migration, calling between after each command, and returns the number of commands.
func (r *splitRun) sort(between func()) (commands int) {
	for ; r.split.shard.Bounds().MigratingKeys(); commands++ {
		r.apply(record.Command{Kind: record.KindMigrateKeys})
		between()
	}
	return commands
}

// agree collects all garbage and compares the stores key by key.
func (r *splitRun) agree() {
	r.t.Helper()
	for i := range 20 { // advance both halves to the same time, which expires the outcomes
		subject := record.Subject(fmt.Sprint("clock", i))
		r.apply(record.Command{Kind: record.KindMutation, Mutation: record.Mutation{
			Subject: subject, Time: 1000 * outcomeLife, Appends: []record.Append{{Key: record.Key{Subject: subject, Table: record.Inboxes}}},
		}})
	}
	for range 8 {
		r.apply(record.Command{Kind: record.KindCollect, Floor: r.index})
	}
	contents := func(of *replica) map[string]string {
		all := map[string]string{}
		for key, value := range sharedContents(r.t, of) {
			if strings.IndexByte(string(dividedSpaces()), key[0]) >= 0 {
				key = string(renumbered([]byte(key), 1))
			}
			if _, twice := all[key]; twice {
				r.t.Fatalf("both halves have the key %q", key)
			}
			if key[0] != spaceState {
				all[key] = value
			}
		}
		return all
	}
	sameContents(r.t, contents(r.split), contents(r.whole))
	r.check(r.split.store)
}

func (r *splitRun) check(s *Store) {
	r.t.Helper()
	if _, err := s.Check(CheckOptions{OnFinding: func(f Finding) { r.t.Fatal(f) }}); err != nil {
		r.t.Fatal(err)
	}
}

// postings lists one field's postings across a store's shards.
func (r *splitRun) postings(of *replica) (all []string) {
	shards, err := of.store.OpenAllShards()
	for _, s := range shards {
		v, failed := s.View(s.AppliedIndex())
		if err := errors.Join(err, failed); err != nil {
			r.t.Fatal(err)
		}
		for p, err := range v.Postings(1, nil, nil) {
			_, carried, failed := v.HasPosting(p.Key, record.Posting{Field: 1, Value: p.Value})
			if err := errors.Join(err, failed); err != nil {
				r.t.Fatal(err)
			}
			if carried {
				all = append(all, fmt.Sprint(p.Value, string(p.Key.Subject), string(p.Document)))
			}
		}
		v.Close()
	}
	slices.Sort(all)
	return all
}

func splitCommand(kind record.Kind, generation uint32, id uint16) record.Command {
	return record.Command{Kind: kind, Floor: math.MaxUint64, Split: record.Split{Generation: generation, New: id, Servers: []byte("servers")}}
}

// Through two splits, interleaved with writes and garbage collection, the parts together equal the unsplit reference.
func TestHalvesEqualTheWhole(t *testing.T) {
	for seed := range testenv.Size[uint64](1, 3) {
		r := newSplitRun(t, seed)
		r.work(900)
		between := func() {
			r.work(60)
			if got, want := r.postings(r.split), r.postings(r.whole); !slices.Equal(got, want) {
				t.Fatalf("seed %d at %d: the halves show %d postings, the whole %d", seed, r.index, len(got), len(want))
			}
			r.check(r.split.store)
		}
		for generation := range uint32(2) {
			r.work(int(generation) * 300)
			r.apply(splitCommand(record.KindPrepareSplit, generation, uint16(2+generation)))
			if commands := r.sort(between); commands < 2 {
				t.Fatalf("seed %d: %d sort commands leave no change between two", seed, commands)
			}
			if result := r.apply(splitCommand(record.KindSplit, generation, uint16(2+generation))); result.Conflict != nil {
				t.Fatalf("seed %d: split %d is refused", seed, generation)
			}
			between()
			r.sort(between)
		}
		r.agree()
		if low, high := r.split.shard.Slots(); low != 0 || high != record.Slots/4-1 {
			t.Errorf("after two splits the shard has %d to %d", low, high)
		}
	}
}

// upper returns a subject in the upper half of the slots.
func upper() record.Subject {
	for i := 0; ; i++ {
		if s := record.Subject(fmt.Sprint("s", i)); s.Slot() >= record.Slots/2 {
			return s
		}
	}
}

func TestSplitPreconditions(t *testing.T) {
	r := newSplitRun(t, 1)
	key := record.Key{Subject: upper(), Table: record.RelatedPersons}
	write := record.Command{Kind: record.KindMutation, Mutation: record.Mutation{
		Subject: key.Subject, Writes: []record.Write{{Key: key, Version: 1}}, Events: []record.Event{{Type: "written"}},
	}}
	behindEvent, stale := splitCommand(record.KindSplit, 0, 2), splitCommand(record.KindSplit, 0, 2)
	behindEvent.Floor, stale.Mutation = 1, write.Mutation
	stale.Mutation.Reads = []record.Read{{Key: key, Version: 7}}
	for _, step := range []struct {
		what    string
		command record.Command
		refused bool
	}{
		{"a split without a division", splitCommand(record.KindSplit, 0, 2), true},
		{"a division of another generation", splitCommand(record.KindPrepareSplit, 1, 2), true},
		{"a division", splitCommand(record.KindPrepareSplit, 0, 2), false},
		{"a second division", splitCommand(record.KindPrepareSplit, 0, 3), true},
		{"a split before the keys are copied", splitCommand(record.KindSplit, 0, 2), true},
		{"a sort", record.Command{Kind: record.KindMigrateKeys}, false},
		{"a write with an event", write, false},
		{"a split that does not know of the event", behindEvent, true},
		{"a split whose mutation conflicts", stale, true},
		{"a split for another shard", splitCommand(record.KindSplit, 0, 3), true},
		{"the split", splitCommand(record.KindSplit, 0, 2), false},
		{"the split again", splitCommand(record.KindSplit, 0, 2), true},
		{"a division before the postings are removed", splitCommand(record.KindPrepareSplit, 1, 3), true},
		{"a write that was decided before the split", write, true},
	} {
		encoded, err := step.command.AppendBinary(nil)
		command, failed := record.DecodeCommand(encoded)
		if err := errors.Join(err, failed); err != nil || !reflect.DeepEqual(command.Split, step.command.Split) {
			t.Fatalf("%s comes back as %+v, %v", step.what, command.Split, err)
		}
		r.index++
		results, err := r.split.shard.Apply(r.index, 1, []record.Command{command})
		if err != nil || (results[0].Conflict != nil) != step.refused {
			t.Fatalf("%s: %+v, %v", step.what, results, err)
		}
	}
}

// A view from before a split still sees the upper half, and cannot cache versions that the new shard has replaced.
func TestAViewOutlastsASplit(t *testing.T) {
	r := newSplitRun(t, 1)
	key := record.Key{Subject: upper(), Table: record.RelatedPersons}
	write := func(version uint64) {
		r.apply(record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: key.Subject, Writes: []record.Write{{Key: key, Version: version}}}})
	}
	version := func(v *View, err error) uint64 {
		found, _, failed := v.Get(key)
		v.Close()
		if errors.Join(err, failed) != nil {
			t.Fatal(err, failed)
		}
		return found.Version
	}
	write(1)
	r.apply(splitCommand(record.KindPrepareSplit, 0, 2))
	r.sort(func() {})
	old, err := r.split.shard.LazyView(r.index)
	r.apply(splitCommand(record.KindSplit, 0, 2))
	write(2)
	r.apply(record.Command{Kind: record.KindCollect, Floor: r.index})
	if got := version(old, err); got != 1 {
		t.Errorf("the view from before shows version %d", got)
	}
	if got := version(r.split.store.shards[2].LazyView(r.index)); got != 2 {
		t.Errorf("the new shard shows version %d", got)
	}
}

// A replica at any step of a split can import a snapshot from any later step, and then has exactly the sender's keys.
func TestCopiesAcrossASplit(t *testing.T) {
	r := newSplitRun(t, 2)
	var steps []int
	var copies []*Snapshot
	var want []map[string]string
	step := func() {
		r.work(30)
		steps, copies = append(steps, len(r.log)), append(copies, snapshotOf(t, r.split.shard))
		contents := sharedContents(t, r.split)
		maps.DeleteFunc(contents, func(key, _ string) bool { return !holds(r.split.shard, []byte(key)) })
		want = append(want, contents)
	}
	step()
	for generation := range uint32(2) {
		r.apply(splitCommand(record.KindPrepareSplit, generation, uint16(2+generation)))
		r.sort(step)
		r.apply(splitCommand(record.KindSplit, generation, uint16(2+generation)))
		r.sort(step)
	}
	for from := range 2 { // before and during preparation; later the node has the new shard too
		for to := from + 1; to < len(steps); to++ {
			behind := openReplica(t, NewCrashableMemFS())
			if _, err := behind.shard.ApplyBatch(r.log[:steps[from]]); err != nil {
				t.Fatal(err)
			}
			transfer(t, copies[to], behind.store)
			sameContents(t, sharedContents(t, behind), want[to])
			r.check(behind.store)
			behind.close(t)
		}
	}
	narrow := openReplica(t, NewCrashableMemFS())
	transfer(t, copies[len(copies)-1], narrow.store)
	wide, err := copies[0].Manifest()
	wide.Index = math.MaxUint32
	if _, failed := narrow.store.Import(wide); err != nil || !errors.Is(failed, ErrShardRange) {
		t.Errorf("a copy from before the splits: %v, %v", err, failed)
	}
	narrow.close(t)
	for _, c := range copies {
		c.Close()
	}
}
