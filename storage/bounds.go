package storage

import (
	"encoding/binary"

	"vertebra/storage/record"
)

// Bounds say which slots a shard holds, how it came by them, and how far its next split is. A shard that was never split has
// only Low and High.
type Bounds struct {
	// Low and High are the shard's slots, both included.
	Low, High record.Slot
	// Generation counts the splits that led to these slots, and Since is the log index of the last one.
	Generation uint32
	Since      uint64
	// Gave is the shard that got the slots above High, up to GaveHigh, in that split; 0 in the shard that got them.
	Gave     ShardID
	GaveHigh record.Slot
	// Next is the shard that is to get the upper half of the slots, 0 while none is. divided is the log index from which on
	// that shard's keys are written too.
	Next    ShardID
	divided uint64
	// sorted is the key with which the next sort command goes on; "" when there is nothing to sort.
	sorted string
}

// Owns reports whether a slot is the shard's.
func (b *Bounds) Owns(slot record.Slot) bool { return b.Low <= slot && slot <= b.High }

// Sorting reports whether sort commands have work: copying keys for Next, or removing the postings that went to Gave.
func (b *Bounds) Sorting() bool { return b.sorted != "" }

// Middle is the first slot of the upper half.
func (b *Bounds) Middle() record.Slot { return b.Low + (b.High-b.Low+1)/2 }

// gives reports whether a subject is one of those that Next is to get.
func (b *Bounds) gives(subject record.Subject) bool {
	return b.Next != 0 && subject.Slot() >= b.Middle()
}

// gave reports whether a subject that a posting or a note of the shard names has left it in a split.
func (b *Bounds) gave(subject record.Subject) bool {
	return b.Generation > 0 && !b.Owns(subject.Slot())
}

// follows reports whether a shard with the earlier bounds can have come to have these.
func (b *Bounds) follows(earlier *Bounds) bool {
	narrower := b.Generation > earlier.Generation && b.High < earlier.High
	return b.Low == earlier.Low && (narrower || b.Generation >= earlier.Generation && b.High == earlier.High)
}

// appendSplits appends all but the slots. That is nothing for a shard that no split has touched, so that builds from before
// there were splits read what is written of it.
func (b *Bounds) appendSplits(to []byte) []byte {
	if *b == (Bounds{Low: b.Low, High: b.High}) {
		return to
	}
	for _, v := range []uint64{uint64(b.Generation), b.Since, uint64(b.Gave), uint64(b.GaveHigh), uint64(b.Next), b.divided} {
		to = binary.AppendUvarint(to, v)
	}
	return record.AppendBytes(to, b.sorted)
}

// cutSplits reads what appendSplits wrote, which is the rest of a value.
func (b *Bounds) cutSplits(r *valueReader) {
	if r.Bad || len(r.Rest) == 0 {
		return
	}
	b.Generation, b.Since, b.Gave, b.GaveHigh = uint32(r.Uvarint()), r.Uvarint(), ShardID(r.Uvarint()), record.Slot(r.Uvarint())
	b.Next, b.divided, b.sorted = ShardID(r.Uvarint()), r.Uvarint(), string(r.Bytes())
}
