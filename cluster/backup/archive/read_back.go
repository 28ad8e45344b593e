package archive

import (
	"context"
	"slices"

	"vertebra/consensus"
)

// VerifiedChain records that every object of a chain has been read back, up to a log index.
type VerifiedChain struct {
	// End is that index, and Bytes the stored size of the base and the segments up to it.
	End   uint64 `json:"end"`
	Bytes int64  `json:"bytes"`
	// Next is the object at which the rotation continues. The parts are counted first, and then the segments.
	Next int `json:"next,omitempty"`
}

// A backup reads again one in rotationShare of a chain's verified bytes, but at least minRotationBytes.
const (
	rotationShare    = 16
	minRotationBytes = 4 << 20
)

// Verified returns the record for a chain that has been read back to its end. next is the position of its rotation.
func (c Contents) Verified(next int) VerifiedChain {
	return VerifiedChain{End: c.End(), Bytes: c.sizeUpTo(c.End()).bytes, Next: next}
}

// ReadBackSince is like ReadBack for a chain that an earlier backup has verified, and whose entry in that backup's cut
// is since. It reads every newer object, and the next few of the others in rotation. If the size of those has changed,
// it reads them all. It returns the new position of the rotation.
func (c Contents) ReadBackSince(
	ctx context.Context, was VerifiedChain, since consensus.EntryID, to ShardCut,
) (next int, err error) {
	covered := c.Manifest.Index <= since.Index && since.Index <= min(was.End, to.Index)
	if !covered || was.Bytes <= minRotationBytes || c.sizeUpTo(was.End).bytes != was.Bytes {
		return 0, c.ReadBack(ctx, to)
	}
	// Replay checks that the new segments continue the history, as if a base had been taken at since.
	newer := c
	newer.Manifest.Index, newer.Manifest.Term = since.Index, since.Term
	newer.segments = slices.DeleteFunc(slices.Clone(c.segments), func(s segment) bool { return s.last <= since.Index })
	if err := newer.Replay(ctx, to, discard); err != nil {
		return 0, err
	}
	return c.readInRotation(ctx, len(c.segments)-len(newer.segments), was)
}

// readInRotation reads the next objects among the parts and the given number of segments, and returns where it stopped.
func (c Contents) readInRotation(ctx context.Context, segments int, was VerifiedChain) (next int, err error) {
	var names []string
	for number := range c.Manifest.Parts {
		names = append(names, c.partName(number))
	}
	for _, s := range c.segments[:segments] {
		names = append(names, c.segmentName(s.span))
	}
	next, credit := max(was.Next, 0)%len(names), max(was.Bytes/rotationShare, minRotationBytes)
	for content, err := range c.archive.getAll(ctx, slices.Concat(names[next:], names[:next]), 1) {
		if err != nil {
			return 0, err
		}
		next, credit = (next+1)%len(names), credit-int64(len(content))
		if credit <= 0 {
			break
		}
	}
	return next, nil
}
