package backup

import (
	"errors"
	"maps"
	"testing"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/consensus"
)

func TestChainEndsWhenHistoryChanges(t *testing.T) {
	r := idleRun(t, memoryGroup{}, emptyArchive(t))
	for name, change := range map[string]func(*archive.ShardCut){
		"unchanged":   func(*archive.ShardCut) {},
		"merged":      func(s *archive.ShardCut) { s.High++ },
		"rolled back": func(s *archive.ShardCut) { s.Index-- },
		"other term":  func(s *archive.ShardCut) { s.Term++ },
	} {
		to := cutAt(10, "a").Shards[0]
		c := &chain{ShardCut: to}
		change(&to)
		err := r.extend(t.Context(), address{}, c, to)
		if want := name != "unchanged"; c.ended != want || errors.Is(err, errGap) != want {
			t.Errorf("%s: ended %v, %v", name, c.ended, err)
		}
	}
}

func TestFlushRejectsConflictingSegment(t *testing.T) {
	r := idleRun(t, memoryGroup{}, emptyArchive(t))
	check(t, takeOver(t.Context(), r))
	name := r.at.NewChain(1, archive.NewID(time.Now())).Name
	for i, step := range []struct {
		data string
		want error
	}{{"first", nil}, {"first", nil}, {"second", errGap}} {
		c := &chain{ShardCut: cutAt(1, name).Shards[0]}
		c.journalled.append([]consensus.RawEntry{{Index: 1, Term: 1, Data: []byte(step.data)}})
		err := r.flush(t.Context(), c)
		if failed := err != nil; !errors.Is(err, step.want) || c.ended != failed || (c.journalled.bytes > 0) != failed {
			t.Errorf("flush %d: %v, chain %+v", i, err, c)
		}
	}
}

func TestLogIsRetainedForOldestOpenChain(t *testing.T) {
	at := func(index uint64, ended bool) *chain {
		return &chain{ShardCut: cutAt(index, "").Shards[0], ended: ended}
	}
	r := &run{
		chains: map[uint16]*chain{1: at(10, false), 2: at(20, true), 3: at(30, false), 4: at(40, true)},
		job:    &job{tasks: map[uint16]*task{1: {chain: at(15, false)}, 2: {reserved: 25}, 3: {chain: at(5, false)}}},
	}
	r.publishClaims()
	if want := map[uint16]uint64{1: 10, 2: 25, 3: 5}; !maps.Equal(r.keep, want) {
		t.Errorf("got %v, want %v", r.keep, want)
	}
}
