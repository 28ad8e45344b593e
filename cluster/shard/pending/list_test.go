package pending

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"vertebra/consensus"
	"vertebra/index"
	"vertebra/lab/property"
	"vertebra/storage/record"
)

// neighbours returns three subjects, of which the first two share a slot.
func neighbours() []record.Subject {
	for i := 0; ; i++ {
		if other := record.Subject(fmt.Sprint("s", i)); other.Slot() == record.Subject("ann").Slot() {
			return []record.Subject{"ann", other, "bob"}
		}
	}
}

func put(subject record.Subject, town string) record.Command {
	w := record.Write{Key: record.Key{Subject: subject, Table: record.Demographics}, Version: 1}
	if town != "" {
		w.Document = index.Document{}.With(1, town)
	}
	return record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: subject, Writes: []record.Write{w}}}
}

// store logs commands as one entry, as a leader proposes them.
func store(t interface{ Fatal(...any) }, l *List, index uint64, commands ...record.Command) {
	var footprint consensus.Footprint
	data := binary.AppendUvarint([]byte{1, 0, 0}, uint64(len(commands)))
	for _, c := range commands {
		payload, err := c.AppendBinary(nil)
		if err != nil {
			t.Fatal(err)
		}
		data = record.AppendBytes(data, payload)
		footprint.Whole = footprint.Whole || c.Kind != record.KindMutation
		footprint.Hashes = append(footprint.Hashes, c.Mutation.Footprint()...)
	}
	l.Hooks().OnStore(index, footprint, data)
}

func inYork(_ record.Table, d index.Document) bool { return d.First(1) == "york" }

func TestWhatConflicts(t *testing.T) {
	people := neighbours()
	ann, neighbour, bob := people[0], people[1], people[2]
	byBob, appended := put(ann, ""), put(bob, "")
	byBob.Mutation.Subject = bob
	appended.Mutation.Appends = []record.Append{{Key: record.Key{Subject: ann, Table: record.Demographics}}}
	outcome := put(bob, "")
	outcome.Mutation.Subject = ann
	for _, c := range []struct {
		name                  string
		command               record.Command
		subject, slot, search bool
	}{
		{"the subject", put(ann, "leeds"), true, true, false},
		{"the subject, in another's mutation", byBob, true, true, false},
		{"an append", appended, true, true, false},
		{"an outcome", outcome, true, true, false},
		{"a neighbour", put(neighbour, ""), false, true, false},
		{"a match", put(bob, "york"), false, false, true},
		{"marker", record.Command{Kind: record.KindMarker}, false, false, false},
		{"collection", record.Command{Kind: record.KindCollect, Floor: 1}, false, false, false},
		{"trimming", record.Command{Kind: record.KindTrim, Floor: 1}, false, false, false},
		{"wipe", record.Command{Kind: record.KindWipe}, true, true, true},
		{"migration", record.Command{Kind: record.KindMigrateKeys}, false, false, false},
		{"preparing a split", record.Command{Kind: record.KindPrepareSplit}, false, false, false},
		{"split", record.Command{Kind: record.KindSplit}, true, true, true},
		{"freeze", record.Command{Kind: record.KindFreeze}, true, true, true},
		{"merge", record.Command{Kind: record.KindAbsorb}, true, true, true},
	} {
		var l List
		store(t, &l, 7, c.command)
		s := l.Above(6)
		got := [3]bool{s.ForSubject(ann) == 7, s.ForSlot(ann.Slot()) == 7, s.ForSearch(inYork) == 7}
		if want := [3]bool{c.subject, c.slot, c.search}; got != want {
			t.Errorf("%s: the subject, its slot and a search wait: %v, want %v", c.name, got, want)
		}
		if waits := s.ForShard() == 7; waits != (c.slot || c.search) {
			t.Errorf("%s: a reader of the whole shard waits: %v", c.name, waits)
		}
		store(t, &l, 8, c.command, put(bob, ""))
		if l.Above(7).ForShard() != 8 {
			t.Errorf("%s hides a mutation in the same entry", c.name)
		}
	}
}

func TestWhatConflictsWithOneKey(t *testing.T) {
	key := record.Key{Subject: "box", Table: record.Messages, Rest: "1"}
	mutation := func(m record.Mutation) record.Command {
		m.Subject = key.Subject
		return record.Command{Kind: record.KindMutation, Mutation: m}
	}
	write := func(subject record.Subject, table record.Table, rest string) record.Command {
		return mutation(record.Mutation{Writes: []record.Write{{Key: record.Key{Subject: subject, Table: table, Rest: rest}}}})
	}
	appendTo := func(table record.Table) record.Command {
		return mutation(record.Mutation{Appends: []record.Append{{Key: record.Key{Subject: key.Subject, Table: table}}}})
	}
	for _, c := range []struct {
		name    string
		command record.Command
		waits   bool
	}{
		{"the key", write("box", record.Messages, "1"), true},
		{"another key", write("box", record.Messages, "2"), false},
		{"another table", write("box", record.Inboxes, "1"), false},
		{"another subject", write("bin", record.Messages, "1"), false},
		{"an append to its table", appendTo(record.Messages), true},
		{"an append to another table", appendTo(record.Inboxes), false},
		{"a purge", mutation(record.Mutation{Purges: []record.Purge{{Scope: record.PurgeSubject}}}), true},
		{"a split", record.Command{Kind: record.KindSplit}, true},
	} {
		var l List
		store(t, &l, 7, c.command)
		index := l.Above(6).ForKeys(key.Subject, []record.Key{{Table: key.Table, Rest: key.Rest}})
		if waits := index == 7; waits != c.waits {
			t.Errorf("%s: the reader waits: %v", c.name, waits)
		}
	}
}

func TestUpToOmitsLaterEntries(t *testing.T) {
	var l List
	l.Cover(5)
	store(t, &l, 6, put("ann", ""))
	store(t, &l, 7, put("ann", ""))
	for upTo, want := range map[uint64]uint64{4: 4, 5: 5, 6: 6, 7: 7, 8: 7} {
		if got := l.Above(3).UpTo(upTo).ForSubject("ann"); got != want {
			t.Errorf("up to entry %d, a reader waits for %d; want %d", upTo, got, want)
		}
	}
}

func TestUnreadableEntriesConflict(t *testing.T) {
	for name, data := range map[string][]byte{"entry": {9}, "command": {1, 0, 0, 1, 1, 200}} {
		var l List
		l.Hooks().OnStore(3, consensus.Footprint{Whole: true}, data)
		if s := l.Above(0); s.ForSubject("ann") != 3 || s.ForSlot(1) != 3 || s.ForSearch(inYork) != 3 {
			t.Errorf("an unknown %s does not conflict", name)
		}
	}
}

func TestOverflow(t *testing.T) {
	var long, large, bulk List
	for i := range uint64(maxEntries + 10) {
		store(t, &long, i+1, put("bob", ""))
	}
	if got := long.Above(0).ForSubject("ann"); got != 10 || len(long.entries) != maxEntries {
		t.Errorf("a read waits for entry %d, want the last one lost; %d are listed", got, len(long.entries))
	}
	for i := range uint64(6) {
		large.Hooks().OnStore(i+1, consensus.Footprint{Hashes: []uint64{1}}, make([]byte, maxBytes/4))
	}
	if got := large.Above(0).ForSlot(2); got != 2 || large.bytes != maxBytes {
		t.Errorf("a read waits for entry %d, want 2; %d bytes are listed", got, large.bytes)
	}
	for i := range uint64(3) {
		store(t, &bulk, i+1, slices.Repeat([]record.Command{put("bob", "leeds")}, 200)...)
	}
	tested := 0
	got := bulk.Above(0).ForSearch(func(record.Table, index.Document) bool { tested++; return false })
	if got != 3 || tested > 0 {
		t.Errorf("during a bulk load a search tests %d documents and waits for entry %d, want none and 3", tested, got)
	}
}

// The model is the log itself. An earlier snapshot must not change.
func TestListAgainstTheLog(t *testing.T) {
	people := neighbours()
	property.Check(t, func(t *rapid.T) {
		var l List
		var log []record.Subject // "" for an entry that the list has not seen
		var visible, wantEarlier uint64
		var earlier Snapshot
		newest := func(subject record.Subject) uint64 {
			for i := len(log); uint64(i) > visible; i-- {
				if log[i-1] == subject || log[i-1] == "" {
					return uint64(i)
				}
			}
			return 0
		}
		t.Repeat(map[string]func(*rapid.T){
			"store": func(t *rapid.T) {
				log = append(log, rapid.SampledFrom(people).Draw(t, "subject"))
				store(t, &l, uint64(len(log)), put(log[len(log)-1], ""))
			},
			"cover": func(t *rapid.T) {
				log = make([]record.Subject, len(log)+2)
				l.Cover(uint64(len(log)))
			},
			"truncate": func(t *rapid.T) {
				log = log[:rapid.IntRange(int(visible), len(log)).Draw(t, "kept")]
				l.Hooks().OnTruncate(uint64(len(log)) + 1)
			},
			"show": func(t *rapid.T) {
				visible = rapid.Uint64Range(visible, uint64(len(log))).Draw(t, "visible")
				l.Release(visible)
			},
			"snapshot": func(*rapid.T) { earlier, wantEarlier = l.Above(visible), newest("ann") },
			"": func(t *rapid.T) {
				s := l.Above(visible)
				for _, subject := range people {
					if got, want := s.ForSubject(subject), newest(subject); got != want {
						t.Fatalf("a read of %s waits for %d, want %d", string(subject), got, want)
					}
					listed := slices.Contains(s.SubjectsIn(subject.Slot()), subject)
					if listed != slices.Contains(log[visible:], subject) || listed != slices.Contains(s.AppendSubjects(nil), subject) {
						t.Fatalf("%s is listed: %v", string(subject), listed)
					}
				}
				if got := earlier.ForSubject("ann"); got != wantEarlier {
					t.Fatalf("an earlier snapshot has changed from %d to %d", wantEarlier, got)
				}
				if visible == uint64(len(log)) && (!s.IsEmpty() || l.bytes != 0) {
					t.Fatalf("%d bytes are kept when everything is visible", l.bytes)
				}
			},
		})
	})
}
