package storage

import (
	"encoding/binary"

	"vertebra/storage/record"
)

// Bounds describes a shard's slot range, its latest split or merge, and the progress of the next one. Only Low and High
// are set for a shard that has never been split or merged.
type Bounds struct {
	// Low and High delimit the shard's slots, inclusive.
	Low, High record.Slot
	// Generation rises with each split or merge that led to these slots, and Since is the log index of the last one.
	Generation uint32
	Since      uint64
	// Gave is the shard that received the slots in (High, GaveHigh] in the last split. It is 0 in the receiving shard.
	Gave     ShardID
	GaveHigh record.Slot
	// Next is the shard that will receive the upper half of the slots, or 0 if no split is pending. From log index
	// [divided] onwards, keys are written for that shard as well.
	Next    ShardID
	divided uint64
	// sorted is the key at which the next KindSort command resumes, or "" if no keys need migrating.
	sorted string
	// Into is the shard that will absorb this one, or 0. If it is set, this shard has been immutable since log index
	// Frozen.
	Into   ShardID
	Frozen uint64
	// Took is the most recently absorbed shard, which had the slots tookLow to tookHigh. It is 0 if there has been no
	// merge since the last split.
	Took              ShardID
	tookLow, tookHigh record.Slot
	// home is the result of Home when [Took] is nonzero.
	home Home
}

// Home describes a shard as it was after its creation or last split. Merges do not change it.
type Home struct {
	Low, High  record.Slot
	Generation uint32
	Since      uint64
}

// Home returns the shard's bounds before it absorbed any neighbours.
func (b *Bounds) Home() Home {
	if b.Took != 0 {
		return b.home
	}
	return Home{b.Low, b.High, b.Generation, b.Since}
}

// Folding reports whether some keys are still stored under the absorbed shard's ID.
func (b *Bounds) Folding() bool { return b.Took != 0 && b.Next == 0 && b.Sorting() }

// unfolded reports whether subject may have keys under the absorbed shard's ID.
func (b *Bounds) unfolded(subject record.Subject) bool {
	return b.Folding() && b.tookLow <= subject.Slot() && subject.Slot() <= b.tookHigh
}

// Owns reports whether slot belongs to the shard.
func (b *Bounds) Owns(slot record.Slot) bool { return b.Low <= slot && slot <= b.High }

// Sorting reports whether keys remain to be migrated: copied before a split, removed after it, or moved after a merge.
func (b *Bounds) Sorting() bool { return b.sorted != "" }

// Middle returns the first slot of the upper half.
func (b *Bounds) Middle() record.Slot { return b.Low + (b.High-b.Low+1)/2 }

// gives reports whether the pending split will move subject to the new shard.
func (b *Bounds) gives(subject record.Subject) bool {
	return b.Next != 0 && subject.Slot() >= b.Middle()
}

// gave reports whether subject, found in one of the shard's postings or markers, has been moved away by a split.
func (b *Bounds) gave(subject record.Subject) bool {
	return b.Generation > 0 && !b.Owns(subject.Slot())
}

// follows reports whether b can result from earlier through splits and merges.
func (b *Bounds) follows(earlier *Bounds) bool {
	if b.Generation == earlier.Generation {
		return b.Low == earlier.Low && b.High == earlier.High
	}
	return b.Generation > earlier.Generation && b.Low <= earlier.Low // a split keeps the lower half
}

// appendSplits encodes all fields except Low and High. It appends nothing for a shard that was never split or merged,
// so that releases without splits can read the value.
func (b *Bounds) appendSplits(to []byte) []byte {
	if *b == (Bounds{Low: b.Low, High: b.High}) {
		return to
	}
	for _, v := range []uint64{uint64(b.Generation), b.Since, uint64(b.Gave), uint64(b.GaveHigh), uint64(b.Next), b.divided} {
		to = binary.AppendUvarint(to, v)
	}
	if to = record.AppendBytes(to, b.sorted); b.Into == 0 && b.Took == 0 {
		return to
	}
	for _, v := range []uint64{
		uint64(b.Into), b.Frozen, uint64(b.Took), uint64(b.tookLow), uint64(b.tookHigh),
		uint64(b.home.Low), uint64(b.home.High), uint64(b.home.Generation), b.home.Since,
	} {
		to = binary.AppendUvarint(to, v)
	}
	return to
}

// cutSplits is the inverse of appendSplits. It consumes the rest of the value.
func (b *Bounds) cutSplits(r *valueReader) {
	if r.Bad || len(r.Rest) == 0 {
		return
	}
	b.Generation, b.Since, b.Gave, b.GaveHigh = uint32(r.Uvarint()), r.Uvarint(), ShardID(r.Uvarint()), record.Slot(r.Uvarint())
	b.Next, b.divided, b.sorted = ShardID(r.Uvarint()), r.Uvarint(), string(r.Bytes())
	if r.Bad || len(r.Rest) == 0 {
		return
	}
	b.Into, b.Frozen = ShardID(r.Uvarint()), r.Uvarint()
	b.Took, b.tookLow, b.tookHigh = ShardID(r.Uvarint()), record.Slot(r.Uvarint()), record.Slot(r.Uvarint())
	b.home = Home{record.Slot(r.Uvarint()), record.Slot(r.Uvarint()), uint32(r.Uvarint()), r.Uvarint()}
}
