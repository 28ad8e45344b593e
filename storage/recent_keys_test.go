package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"vertebra/storage/record"
)

// creation returns a command, with request ID n, that creates record n if it is absent.
func creation(n int) record.Command {
	k := record.Key{Subject: benchSubject(n), Table: record.Demographics}
	return record.Command{Kind: record.KindMutation, Mutation: record.Mutation{
		Subject: k.Subject, Request: record.RequestID{1, byte(n), byte(n >> 8), byte(n >> 16)},
		Reads: []record.Read{{Key: k}}, Writes: []record.Write{{Key: k, Version: 1, Body: []byte("b")}},
	}}
}

// createdOnce checks that the shard finds both the request and the record of creation n.
func createdOnce(t *testing.T, s *Shard, n int) {
	t.Helper()
	anonymous := creation(n)
	anonymous.Mutation.Request = record.RequestID{}
	s.heads.forget()
	results, err := s.Apply(s.AppliedIndex()+1, 1, []record.Command{creation(n), anonymous})
	if err != nil || results[0].Replay == nil || results[1].Conflict == nil {
		t.Fatalf("creation %d is made again: %+v, %v", n, results, err)
	}
}

// The generations are tiny, so that they fill every few entries.
func TestRecentKeysForgetOnlyWhatIsFlushed(t *testing.T) {
	r := openReplica(t, NewCrashableMemFS())
	defer r.close(t)
	random, recent, dropped, filtered := rand.New(rand.NewPCG(1, 2)), &r.shard.recent, map[uint64]bool{}, 0
	for n := range 400 {
		recent.pause = 0
		r.shard.prepareRecent()
		if recent.count == 0 {
			recent.young = recent.young[:4]
		}
		if recent.lacks(r.store.reads.hash(fmt.Append(nil, n))) {
			filtered++
		}
		results, err := r.shard.Apply(r.shard.AppliedIndex()+1, 1, []record.Command{creation(n)})
		if err != nil || results[0].Conflict != nil || results[0].Replay != nil {
			t.Fatalf("creation %d: %+v, %v", n, results, err)
		}
		recent.pause = recentAskEvery
		createdOnce(t, r.shard, n-random.IntN(min(n+1, 30)))
		if n%25 == 24 {
			r.flush(t)
		}
		dropped[recent.from] = true
	}
	if len(dropped) < 10 || filtered < 200 {
		t.Errorf("%d generations were dropped, %d of 400 absent keys filtered", len(dropped), filtered)
	}
}

// Records inherited from another shard must be found while they are still in the memtable.
func TestRecentKeysAcrossSplitsAndMerges(t *testing.T) {
	r := newSplitRun(t, 1)
	owner := func(n int) *Shard {
		if upper := r.split.store.LookupShard(2); upper != nil && upper.Bounds().Owns(benchSubject(n).Slot()) {
			return upper
		}
		return r.split.shard
	}
	created := 0
	for _, reshape := range []func(){func() { r.halve(1, 2) }, func() { r.merge(2, 1) }} {
		for end := created + 20; created < end; created++ {
			r.must(owner(created).id, creation(created))
		}
		reshape()
		for _, flush := range []bool{false, true} {
			if flush {
				r.split.flush(t)
			}
			for n := range created {
				owner(n).recent.pause = 0
				createdOnce(t, owner(n), n)
				r.index = max(r.index, owner(n).AppliedIndex())
				if flush && !owner(n).recent.complete {
					t.Fatal("the filter stays off after a flush")
				}
			}
		}
	}
}
