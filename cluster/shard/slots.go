package shard

import "vertebra/storage/record"

// SlotRange is the contiguous range of slots that a shard holds, both ends
// included.
type SlotRange struct{ Low, High record.Slot }

// SlotsOf divides the slots over data shards 1 to shards as evenly as can be:
// the sizes differ by one at most. The control group holds its own slot alone.
func SlotsOf(shard ShardID, shards int) SlotRange {
	if shard == 0 {
		return SlotRange{record.ControlSlot, record.ControlSlot}
	}
	start := func(k int) record.Slot { return record.Slot(k * record.Slots / shards) }
	return SlotRange{start(int(shard) - 1), start(int(shard)) - 1}
}
