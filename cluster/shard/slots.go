package shard

import (
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// SlotRange is the contiguous range of slots that a shard holds, both ends
// included.
type SlotRange struct{ Low, High record.Slot }

// SlotsOf returns a shard's initial slots in a cluster with the given number of data shards. The ranges differ in size
// by at most one. The control group has a slot of its own.
func SlotsOf(shard base.ShardID, shards int) SlotRange {
	if shard == 0 {
		return SlotRange{record.ControlSlot, record.ControlSlot}
	}
	start := func(k int) record.Slot { return record.Slot(k * record.Slots / shards) }
	return SlotRange{start(int(shard) - 1), start(int(shard)) - 1}
}
