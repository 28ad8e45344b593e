package storage

import (
	"encoding/binary"

	"vertebra/storage/record"
)

// Bounds say which slots a shard holds, how it came by them, and how far its next split or merge is. A shard that was never
// split or merged has only Low and High.
type Bounds struct {
	// Low and High are the shard's slots, both included.
	Low, High record.Slot
	// Generation rises with each split or merge that led to these slots, and Since is the log index of the last one.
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
	// Into is the shard that is to absorb this one, which has not changed since the log index Frozen; 0 while none is.
	Into   ShardID
	Frozen uint64
	// Took is the shard that this one absorbed last, with the slots tookLow to tookHigh; 0 if none was since its last split.
	Took              ShardID
	tookLow, tookHigh record.Slot
	// home is what Home returns where Took is not 0.
	home Home
}

// Home is what a shard was after its last split, or when it was founded. A merge leaves it as it is.
type Home struct {
	Low, High  record.Slot
	Generation uint32
	Since      uint64
}

// Home returns what the shard was before it absorbed others.
func (b *Bounds) Home() Home {
	if b.Took != 0 {
		return b.home
	}
	return Home{b.Low, b.High, b.Generation, b.Since}
}

// Folding reports whether some keys of the shard are still under the number of Took.
func (b *Bounds) Folding() bool { return b.Took != 0 && b.Next == 0 && b.Sorting() }

// unfolded reports whether a subject may have keys under the number of Took.
func (b *Bounds) unfolded(subject record.Subject) bool {
	return b.Folding() && b.tookLow <= subject.Slot() && subject.Slot() <= b.tookHigh
}

// Owns reports whether a slot is the shard's.
func (b *Bounds) Owns(slot record.Slot) bool { return b.Low <= slot && slot <= b.High }

// Sorting reports whether sort commands have work: copying keys for Next, removing those that went to Gave, or folding.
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
	if b.Generation == earlier.Generation {
		return b.Low == earlier.Low && b.High == earlier.High
	}
	return b.Generation > earlier.Generation && b.Low <= earlier.Low // a split keeps the lower half
}

// appendSplits appends all but the slots. That is nothing for a shard that no split or merge has touched, so that builds from before
// there were splits read what is written of it.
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

// cutSplits reads what appendSplits wrote, which is the rest of a value.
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
