package storage

import (
	"errors"
	"math/rand/v2"
	"testing"

	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// A dropped shard leaves nothing behind and can be recreated empty.
func TestDropShard(t *testing.T) {
	r, snapshot, _ := filled(t)
	s, log := r.store, r.store.Log(1)
	must(t, log.Append(1, entriesFor(1, 1, 9)))
	must(t, log.SetStable("raft/vote", []byte("x")))
	must(t, s.Log(2).SetStable("raft/vote", []byte("y")))
	must(t, r.shard.SetLocal("note", []byte("old")))
	must(t, s.DropShard(1))
	if _, err := r.shard.View(3); !errors.Is(err, ErrDropped) {
		t.Errorf("a view: %v", err)
	}
	if _, err := r.shard.Snapshot(); !errors.Is(err, ErrDropped) {
		t.Errorf("a snapshot: %v", err)
	}
	if _, err := r.shard.Apply(99, 1, nil); !errors.Is(err, ErrDropped) {
		t.Errorf("applied: %v", err)
	}
	if err := r.shard.SetLocal("note", nil); !errors.Is(err, ErrDropped) {
		t.Errorf("noted: %v", err)
	}
	expectGone(t, s)
	if vote, err := s.Log(2).Stable("raft/vote"); err != nil || string(vote) != "y" {
		t.Errorf("the other log's vote is %q, %v", vote, err)
	}
	shard, err := s.Shard(1, 0, 99) // even with different slots
	must(t, err)
	if shard.AppliedIndex() != 0 {
		t.Errorf("applied %d", shard.AppliedIndex())
	}
	must(t, log.Append(100, entriesFor(1, 100, 1)))
	expectBounds(t, log, 100, 100)
	must(t, s.DropShard(1))
	transfer(t, snapshot, s) // the snapshot outlived the shard
	report, err := s.Check(CheckOptions{})
	if err != nil || report.Findings != 0 || report.Shards != 1 {
		t.Fatalf("check: %+v, %v", report, err)
	}
}

func expectGone(t *testing.T, s *Store) {
	t.Helper()
	for kv, err := range scan(s.state, span{}) {
		if err != nil || kv.key[0] != spaceMeta {
			t.Fatalf("left in the state: %q, %v", kv.key[:1], err)
		}
	}
	for kv, err := range scan(s.logs, within(s.Log(1).key(logEntry)[:4])) {
		t.Fatalf("left in the log: %q, %v", kv.key, err)
	}
}

// After a crash during DropShard, the state and the log are both present or both gone.
func TestDropCrash(t *testing.T) {
	t.Parallel()
	const operations = 24
	var whole, gone int
	for seed := range uint64(crashSeeds()) {
		r := rand.New(rand.NewPCG(seed, 6))
		b := newBlackout(seed)
		a := openOn(t, b.wrapped())
		_, err := a.shard.ApplyBatch(changes(1, 20))
		must(t, err)
		a.flush(t)
		must(t, a.store.Log(1).Append(1, entriesFor(1, 1, 20)))
		must(t, a.store.Log(1).SetStable("raft/vote", []byte("x")))
		b.left.Store(r.Int64N(operations))
		must(t, a.store.DropShard(1))
		done := b.left.Swap(-1) >= 0
		if done {
			b.strike()
		}
		a.close(t)
		s, err := Open("data", Options{FS: on(b.dark.Load())})
		must(t, err)
		shard, err := s.Shard(1, 0, record.Slots-1)
		must(t, err)
		vote, err := s.Log(1).Stable("raft/vote")
		must(t, err)
		switch _, last, err := s.Log(1).Bounds(); {
		case err != nil:
			t.Fatal(err)
		case shard.AppliedIndex() == 20 && last == 20 && string(vote) == "x" && !done:
			whole++
		case shard.AppliedIndex() == 0 && last == 0 && vote == nil:
			gone++
			expectGone(t, s)
		default:
			t.Fatalf("seed %d: applied %d, log to %d, vote %q, dropped %v", seed, shard.AppliedIndex(), last, vote, done)
		}
		must(t, s.Close())
	}
	t.Logf("found whole %d times, gone %d times", whole, gone)
	if whole == 0 && testenv.Long() || gone < crashSeeds()/4 { // few crash points leave the shard intact
		t.Fatal("power was not lost at telling moments")
	}
}
