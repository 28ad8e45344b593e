package consensus

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Entries needed by a member that is receiving a snapshot are retained, within limits.
func TestLogIsRetainedDuringSnapshotTransfer(t *testing.T) {
	for name, c := range map[string]struct {
		limits Limits
		ago    uint64 // how far behind the end of the log the member is
		kept   bool
	}{
		"nobody":                   {Limits{}, 0, false},
		"far behind":               {Limits{}, 80, true},
		"too many entries behind":  {Limits{RetainedEntries: 79}, 80, false},
		"too many bytes behind":    {Limits{RetainedBytes: 80 * 500}, 80, false},
		"fewer bytes than allowed": {Limits{RetainedBytes: 80 * 2000}, 80, true},
		"nearly at the end":        {Limits{}, 2, false}, // within the normal trailing entries
	} {
		t.Run(name, func(t *testing.T) {
			log := newMemoryLog()
			config := loneConfig(log, &ledger{})
			config.Limits = c.limits
			config.Limits.TrailingEntries = 5
			var from uint64
			config.KeepFrom = func() uint64 { return from }
			g := openLone(t, config)
			for i := range 100 {
				propose(t, g, fmt.Sprint(i, strings.Repeat("x", 1000)))
			}
			if c.ago > 0 {
				from = g.LastIndex() - c.ago + 1
			}
			must(t, g.Compactor.Snapshot())
			first, last, _ := log.Bounds()
			want := last - 5 + 1
			if c.kept {
				want = from
			}
			if first != want {
				t.Errorf("the log begins at %d and ends at %d, want it from %d", first, last, want)
			}
		})
	}
}

// indexOnly is a ledger whose snapshots omit its payloads, which would exceed the limit for metadata.
type indexOnly struct{ *ledger }

// SnapshotMeta implements StateMachine.
func (indexOnly) SnapshotMeta() ([]byte, error) { return []byte{0}, nil }

// proposeSized proposes incompressible payloads of one size.
func proposeSized(t *testing.T, g *Group, count, size int) {
	t.Helper()
	payload, rng := make([]byte, size), rand.NewChaCha8([32]byte{})
	for range count {
		_, _ = rng.Read(payload)
		propose(t, g, string(payload))
	}
}

// The limits count the bytes of the entries that are kept, however their sizes vary and even if they predate a restart.
func TestRetentionCountsBytes(t *testing.T) {
	const small, large, limit = 100, 200_000, 1_500_000
	for name, c := range map[string]struct {
		before, after [2]int // the number and size of the entries before and after a first compaction
		kept          bool
	}{
		"a few large entries after many small ones": {[2]int{200, small}, [2]int{3, large}, true},
		"small entries after too many large ones":   {[2]int{7, large}, [2]int{200, 2000}, false},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restart ", restart), func(t *testing.T) {
				log := newMemoryLog()
				config := loneConfig(log, &ledger{})
				config.Machine = indexOnly{&ledger{}}
				config.Limits = Limits{TrailingEntries: 2, RetainedBytes: limit}
				config.KeepForArchive = func() uint64 { return 2 }
				g := openLone(t, config)
				proposeSized(t, g, c.before[0], c.before[1])
				must(t, g.Compactor.Snapshot())
				if restart {
					must(t, g.Close(t.Context()))
					g = openLone(t, config)
				}
				proposeSized(t, g, c.after[0], c.after[1])
				must(t, g.Compactor.Snapshot())
				if first, last, _ := log.Bounds(); (first == 2) != c.kept {
					t.Errorf("the log has %d to %d", first, last)
				}
			})
		}
	}
}

func TestTrailingEntriesAreLimitedByTheirOwnSize(t *testing.T) {
	log := newMemoryLog()
	config := loneConfig(log, &ledger{})
	config.Machine = indexOnly{&ledger{}}
	config.Limits = Limits{TrailingBytes: 700_000}
	g := openLone(t, config)
	proposeSized(t, g, 200, 100)
	proposeSized(t, g, 10, 200_000)
	must(t, g.Compactor.Snapshot())
	if first, last, _ := log.Bounds(); last-first+1 != 3 {
		t.Errorf("the log has %d to %d, want three entries", first, last)
	}
}

// A copy keeps the log beyond the limits. When it lets go, the log is deleted without waiting for another write.
func TestLogIsRetainedForACopyUntilReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newMemoryLog()
		config := loneConfig(log, &ledger{})
		config.Limits = Limits{SnapshotEntries: 20, TrailingEntries: 5, RetainedEntries: 10, RetainedBytes: 1000}
		var copied atomic.Bool
		config.KeepForCopy = func(context.Context) bool { return !copied.Load() }
		g := openLone(t, config)
		proposeSized(t, g, 100, 1000)
		time.Sleep(time.Minute)
		if s := g.Stats(); s.FirstIndex != 1 || s.SnapshotIndex != 0 {
			t.Errorf("during the copy, the log begins at %d and the snapshot is at %d", s.FirstIndex, s.SnapshotIndex)
		}
		copied.Store(true)
		time.Sleep(2 * copyRecheck)
		if first, last, _ := log.Bounds(); last-first+1 != 5 {
			t.Errorf("after the copy, the log has %d to %d", first, last)
		}
	})
}

// The log that was kept for an absent member may end in entries that exceed the trailing bytes.
func TestReleasedLogIsLimitedByItsSize(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			log, state := newMemoryLog(), &ledger{}
			config := loneConfig(log, state)
			config.Machine = indexOnly{state}
			config.Limits = Limits{TrailingBytes: 700_000, SnapshotBytes: 3_900_000}
			var keepFrom atomic.Uint64
			keepFrom.Store(1)
			config.KeepForAbsent = keepFrom.Load
			g := openLone(t, config)
			proposeSized(t, g, 20, 200_000)
			time.Sleep(time.Second) // the last entry has made a compaction due
			if restarts {
				must(t, g.Close(t.Context()))
				openLone(t, config)
			}
			time.Sleep(2 * copyRecheck)
			if first, _, _ := log.Bounds(); first != 1 {
				t.Errorf("during the absence, the log begins at %d", first)
			}
			keepFrom.Store(0)
			time.Sleep(2 * copyRecheck)
			if first, last, _ := log.Bounds(); last-first+1 > 6 {
				t.Errorf("after the absence, the log has %d to %d; restarted: %v", first, last, restarts)
			}
			time.Sleep(freeDelay)
			if first, _, _ := log.Bounds(); log.freedBefore.Load() != first {
				t.Errorf("the log begins at %d, but its space is free only before %d", first, log.freedBefore.Load())
			}
		})
	}
}

// A group's share of the node's log follows the number of groups while it runs.
func TestLogBudgetFollowsTheNodesGroups(t *testing.T) {
	var groups atomic.Int64
	config := loneConfig(newMemoryLog(), &ledger{})
	config.Limits = Limits{NodeLogBytes: 1 << 30, NodeCacheBytes: 64 << 20}
	config.NodeGroups = func() int { return int(groups.Load()) }
	g := newGroup(config.withDefaults())
	defer g.cancel()
	for _, n := range []int64{2, 96} {
		groups.Store(n)
		g.Compactor.count(1, 20<<20)
		if due := len(g.Compactor.due) > 0; due != (n == 96) {
			t.Errorf("with %d groups, compaction is due: %v", n, due)
		}
	}
}
