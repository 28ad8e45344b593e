package storage

import (
	"fmt"
	"testing"

	"vertebra/storage/record"
)

// evict simulates the eviction of every record.
func (c *readCache) evict() {
	for i := range c.stripes {
		c.stripes[i].young, c.stripes[i].old, c.stripes[i].bytes = nil, nil, 0
	}
}

// The size limit also holds when cached absences are replaced by writes.
func TestReadCacheIsBounded(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	v, err := r.shard.View(0)
	must(t, err)
	var log []Entry
	for i := range uint64(8000) {
		k := record.Key{Subject: record.Subject(fmt.Sprint(i)), Table: record.Messages}
		if _, _, err := v.Get(k); err != nil {
			t.Fatal(err)
		}
		w := record.Write{Key: k, Version: 1, Body: make([]byte, []int{100, 5000}[i%2])}
		log = append(log, Entry{Index: i + 1, Term: 1, Commands: []record.Command{{
			Kind: record.KindMutation, Mutation: record.Mutation{Subject: k.Subject, Writes: []record.Write{w}}}}})
	}
	v.Close()
	_, err = r.shard.ApplyBatch(log)
	must(t, err)
	bytes := 0
	for i := range r.store.reads.stripes {
		s := &r.store.reads.stripes[i]
		for _, kept := range []map[uint64]cachedVersion{s.young, s.old} {
			for _, v := range kept {
				bytes += v.size()
			}
		}
	}
	if most := r.store.reads.stripeBytes * readStripes; bytes < most/4 || bytes > most {
		t.Errorf("%d bytes are kept, want %d at most, and a good part of that", bytes, most)
	}
}

// An older view still sees a record after it has been deleted, collected and cached as absent.
func TestCachedAbsenceDoesNotAffectOlderViews(t *testing.T) {
	k := record.Key{Subject: "90", Table: record.Demographics}
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	write := func(index, version uint64) {
		_, err := r.shard.Apply(index, 1, []record.Command{{Kind: record.KindMutation, Mutation: record.Mutation{
			Subject: k.Subject, Writes: []record.Write{{Key: k, Version: version}}}}})
		must(t, err)
	}
	expect := func(v *View, there bool) {
		t.Helper()
		if _, found, err := v.Get(k); err != nil || found != there {
			t.Errorf("at %d: found %v, %v, want %v", v.At(), found, err, there)
		}
	}
	write(1, 1)
	before, err := r.shard.View(1)
	must(t, err)
	defer before.Close()
	write(2, 0)
	_, err = r.shard.Apply(3, 1, []record.Command{{Kind: record.KindCollect, Floor: 2}})
	must(t, err)
	after, err := r.shard.View(3)
	must(t, err)
	defer after.Close()
	expect(after, false)
	expect(before, true)
}

// A LazyView serves cached records even after its index becomes unreadable. Uncached reads may then fail.
func TestLazyView(t *testing.T) {
	for name, c := range map[string]struct {
		happens     func(*replica) error
		kept, other error
	}{
		"nothing":    {func(*replica) error { return nil }, nil, nil},
		"a write":    {func(r *replica) error { return applied(r, 3, putOf("91", 2)) }, nil, nil},
		"collection": {func(r *replica) error { return applied(r, 3, record.Command{Kind: record.KindCollect, Floor: 3}) }, nil, record.ErrCollected},
		"dropped":    {func(r *replica) error { return r.store.DropShard(1) }, ErrDropped, ErrDropped},
	} {
		t.Run(name, func(t *testing.T) {
			r := openReplica(t, NewCrashableMemFS())
			defer r.close(t)
			must(t, applied(r, 1, putOf("90", 1)))
			must(t, applied(r, 2, putOf("91", 1)))
			kept, other := putOf("90", 1).Mutation.Writes[0].Key, putOf("91", 1).Mutation.Writes[0].Key
			first, err := r.shard.View(2)
			must(t, err)
			_, _, err = first.Get(kept) // fills the cache
			must(t, err)
			first.Close()

			v, err := r.shard.LazyView(2)
			must(t, err)
			defer v.Close()
			must(t, c.happens(r))
			read := func(key record.Key, want error) {
				if got, found, err := v.Get(key); !isError(err, want) || err == nil && (!found || got.Version != 1) {
					t.Errorf("%v: %v, %v, %v, want %v", key.Subject, got, found, err, want)
				}
			}
			read(kept, c.kept)
			if v.it != nil {
				t.Error("the database was opened for what the cache has")
			}
			read(other, c.other)
		})
	}
}

func putOf(subject record.Subject, version uint64) record.Command {
	w := record.Write{Key: record.Key{Subject: subject, Table: record.Demographics}, Version: version}
	return record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: subject, Writes: []record.Write{w}}}
}

func applied(r *replica, index uint64, c record.Command) error {
	_, err := r.shard.Apply(index, 1, []record.Command{c})
	return err
}
