package storage

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/storage/record"
)

// The cache evicts its oldest heads to stay within its limit. TestModel checks that it does not affect results.
func TestHeadCacheIsBounded(t *testing.T) {
	const most, heads = 64 << 10, 1000
	var c headCache
	document := strings.Repeat("d", 400)
	for i := range heads {
		c.put(fmt.Sprint(i), cachedHead{index: uint64(i + 1), document: document}, most)
		c.put(fmt.Sprint(i), cachedHead{index: uint64(i + 1), document: document}, most) // must not be counted twice
	}
	kept := 0
	for i := range heads {
		h, ok := c.get([]byte(fmt.Sprint(i)))
		if ok && h.index != uint64(i+1) {
			t.Fatalf("head %d is of %d", i, h.index)
		}
		if ok {
			kept++
		}
	}
	if least, greatest := most/2/600, most/400; kept < least || kept > greatest {
		t.Errorf("%d heads kept, want %d to %d", kept, least, greatest)
	}
	if _, ok := c.get([]byte("0")); ok {
		t.Error("the first is still there")
	}
	if _, ok := c.get([]byte(fmt.Sprint(heads - 1))); !ok {
		t.Error("the last is not there")
	}
}

// Deletions are not cached, because garbage collection may remove them.
func TestHeadCacheForgetsDeletions(t *testing.T) {
	var c headCache
	c.put("a", cachedHead{index: 1}, 1<<20)
	c.put("a", cachedHead{index: 2, versionHeader: versionHeader{flags: flagDeleted}}, 1<<20)
	if h, ok := c.get([]byte("a")); ok {
		t.Errorf("kept the deletion at %d", h.index)
	}
}

// A lagging follower may apply a message and its acknowledgement in one batch. It must reach the same state as the
// leader, which applied them separately.
func TestAppendedRecordIsChangedInItsBatch(t *testing.T) {
	inbox := record.Key{Subject: "90", Table: record.Inboxes}
	message := appendKey(inbox, 1, 0)
	entry := func(index uint64, m record.Mutation) Entry {
		m.Subject = inbox.Subject
		return Entry{Index: index, Term: 1, Commands: []record.Command{{Kind: record.KindMutation, Mutation: m}}}
	}
	log := []Entry{
		entry(1, record.Mutation{Appends: []record.Append{{Key: inbox, Body: []byte("content")}}}),
		entry(2, record.Mutation{Reads: []record.Read{{Key: message, Version: 1}}, Writes: []record.Write{{Key: message}}}),
	}
	follower, leader := openReplica(t, NewCrashableMemFS()), openReplica(t, NewCrashableMemFS())
	defer func() { follower.close(t); leader.close(t) }()
	done := [][]record.Result{{{Index: 1}}, {{Index: 2}}}
	leader.apply(t, log[:1], done[:1])
	leader.apply(t, log[1:], done[1:])
	follower.apply(t, log, done)
	equalChecksums(t, leader.shard, follower.shard)
}

// After an import, preconditions are checked against the imported state and not the cache.
func TestImportInvalidatesHeadCache(t *testing.T) {
	k := record.Key{Subject: "90", Table: record.Demographics}
	version := func(v uint64) Entry {
		return Entry{Index: v, Term: 1, Commands: []record.Command{{Kind: record.KindMutation, Mutation: record.Mutation{
			Subject: k.Subject, Reads: []record.Read{{Key: k, Version: v - 1}}, Writes: []record.Write{{Key: k, Version: v, Body: []byte("b")}}}}}}
	}
	from, to := openReplica(t, NewCrashableMemFS()), openReplica(t, NewCrashableMemFS())
	defer func() { from.close(t); to.close(t) }()
	for v := uint64(1); v <= 5; v++ {
		_, err := from.shard.ApplyBatch([]Entry{version(v)})
		must(t, err)
	}
	_, err := to.shard.ApplyBatch([]Entry{version(1)})
	must(t, err)
	snapshot := snapshotOf(t, from.shard)
	defer snapshot.Close()
	transfer(t, snapshot, to.store)
	for name, r := range map[string]*replica{"where it is from": from, "where it went": to} {
		results, err := r.shard.ApplyBatch([]Entry{version(6)})
		if err != nil || results[0][0].Conflict != nil {
			t.Errorf("%s: %+v, %v", name, results, err)
		}
	}
}
