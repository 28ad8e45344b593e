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
	// SplitChild is the shard that received the slots in (High, SplitChildHigh] in the last split. It is 0 in the receiving shard.
	SplitChild     ShardID     `json:"Gave"`
	SplitChildHigh record.Slot `json:"GaveHigh"`
	// PendingChild is the shard that will receive the upper half of the slots, or 0 if no split is pending. From log index
	// [preparedAt] onwards, keys are written for that shard as well.
	PendingChild ShardID `json:"Next"`
	preparedAt   uint64
	// migrationCursor is the key at which the next KindMigrateKeys command resumes, or "" if no keys need migrating.
	migrationCursor string
	// MergeTarget is the shard that will absorb this one, or 0. If it is set, this shard has been immutable since log index
	// FrozenAt.
	MergeTarget ShardID `json:"Into"`
	FrozenAt    uint64  `json:"Frozen"`
	// Absorbed is the most recently absorbed shard, which had the slots absorbedLow to absorbedHigh. It is 0 if there has been no
	// merge since the last split.
	Absorbed                  ShardID `json:"Took"`
	absorbedLow, absorbedHigh record.Slot
	// base is the result of Home when [Bounds.Absorbed] is nonzero.
	base BaseBounds
}

// BaseBounds describes a shard as it was after its creation or last split. Merges do not change it.
type BaseBounds struct {
	Low, High  record.Slot
	Generation uint32
	Since      uint64
}

// Base returns the shard's bounds before it absorbed any neighbours.
func (b *Bounds) Base() BaseBounds {
	if b.Absorbed != 0 {
		return b.base
	}
	return BaseBounds{b.Low, b.High, b.Generation, b.Since}
}

// Folding reports whether some keys are still stored under the absorbed shard's ID.
func (b *Bounds) Folding() bool { return b.Absorbed != 0 && b.PendingChild == 0 && b.MigratingKeys() }

// unfolded reports whether subject may have keys under the absorbed shard's ID.
func (b *Bounds) unfolded(subject record.Subject) bool {
	return b.Folding() && b.absorbedLow <= subject.Slot() && subject.Slot() <= b.absorbedHigh
}

// Owns reports whether slot belongs to the shard.
func (b *Bounds) Owns(slot record.Slot) bool { return b.Low <= slot && slot <= b.High }

// MigratingKeys reports whether keys remain to be migrated: copied before a split, removed after it, or moved after a merge.
func (b *Bounds) MigratingKeys() bool { return b.migrationCursor != "" }

// Middle returns the first slot of the upper half.
func (b *Bounds) Middle() record.Slot { return b.Low + (b.High-b.Low+1)/2 }

// willMove reports whether the pending split will move subject to the new shard.
func (b *Bounds) willMove(subject record.Subject) bool {
	return b.PendingChild != 0 && subject.Slot() >= b.Middle()
}

// movedAway reports whether subject, found in one of the shard's postings or markers, has been moved away by a split.
func (b *Bounds) movedAway(subject record.Subject) bool {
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
	for _, v := range []uint64{uint64(b.Generation), b.Since, uint64(b.SplitChild), uint64(b.SplitChildHigh), uint64(b.PendingChild), b.preparedAt} {
		to = binary.AppendUvarint(to, v)
	}
	to = record.AppendBytes(to, b.migrationCursor)
	if b.MergeTarget == 0 && b.Absorbed == 0 {
		return to
	}
	for _, v := range []uint64{
		uint64(b.MergeTarget), b.FrozenAt, uint64(b.Absorbed), uint64(b.absorbedLow), uint64(b.absorbedHigh),
		uint64(b.base.Low), uint64(b.base.High), uint64(b.base.Generation), b.base.Since,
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
	b.Generation, b.Since, b.SplitChild, b.SplitChildHigh = uint32(r.Uvarint()), r.Uvarint(), ShardID(r.Uvarint()), record.Slot(r.Uvarint())
	b.PendingChild, b.preparedAt, b.migrationCursor = ShardID(r.Uvarint()), r.Uvarint(), string(r.Bytes())
	if r.Bad || len(r.Rest) == 0 {
		return
	}
	b.MergeTarget, b.FrozenAt = ShardID(r.Uvarint()), r.Uvarint()
	b.Absorbed, b.absorbedLow, b.absorbedHigh = ShardID(r.Uvarint()), record.Slot(r.Uvarint()), record.Slot(r.Uvarint())
	b.base = BaseBounds{record.Slot(r.Uvarint()), record.Slot(r.Uvarint()), uint32(r.Uvarint()), r.Uvarint()}
}
