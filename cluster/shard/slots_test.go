package shard

import (
	"strconv"
	"testing"

	"vertebra/storage/record"
)

func TestSlotsAreDividedEvenlyAndWhole(t *testing.T) {
	for _, shards := range []int{1, 2, 3, 6, 7, 100, 1024} {
		var routed Table
		routed.InitRoutes(shards)
		table := routed.routes.Load().bySlot
		held := make([]int, shards+1)
		for slot, shard := range table {
			held[shard]++
			if slots := SlotsOf(shard, shards); record.Slot(slot) < slots.Low || record.Slot(slot) > slots.High {
				t.Fatalf("%d shards: slot %d is in shard %d, which holds %v", shards, slot, shard, slots)
			}
		}
		for shard, n := range held[1:] {
			if n < record.Slots/shards || n > record.Slots/shards+1 {
				t.Errorf("%d shards: shard %d holds %d slots", shards, shard+1, n)
			}
		}
		if held[0] != 1 {
			t.Errorf("%d shards: the control group holds %d slots, not its own alone", shards, held[0])
		}
	}
}

// Routes accept splits in any order, always cover every slot, and keep FirstShard stable.
func TestRoutesLearnSplits(t *testing.T) {
	var table, first Table
	table.InitRoutes(3)
	first.InitRoutes(3)
	one := []Claim{{1, 1, 0, 681}, {4, 1, 682, 1364}}
	two := []Claim{{1, 2, 0, 340}, {6, 2, 341, 681}}
	for _, step := range []struct {
		what   string
		claims []Claim
		shards int
	}{
		{"a split behind one that is not known", two, 4},
		{"half of a split", one[1:], 4},
		{"a split", one, 5},
		{"the next one, whose number leaves a gap", two, 6},
		{"the first one again", one, 6},
	} {
		table.ApplyClaims(step.claims...)
		if len(table.Shards()) != step.shards || !Covers(table.routes.Load().claims) || InitialShardCount(table.routes.Load().claims) != 3 {
			t.Fatalf("after %s the routes are %v", step.what, table.routes.Load().claims)
		}
	}
	for i := range 20_000 {
		subject := record.Subject(strconv.Itoa(i))
		if now := table.ShardOf(subject).Claim(); subject.Slot() < now.Low || subject.Slot() > now.High || table.FirstShard(subject) != first.ShardOf(subject).ID {
			t.Fatalf("slot %d is in %v, and was in shard %d", subject.Slot(), now, table.FirstShard(subject))
		}
	}
}
