package engine

import (
	"context"

	"github.com/blevesearch/bleve/v2/index/scorch"
	"github.com/cespare/xxhash/v2"

	"vertebra/index"
)

// Digests calls visit with the fingerprint of every live document in bleve, until visit returns false. It reads every
// posting list and is meant for offline checks: a million documents take seconds, and 8 bytes of memory each. Call
// Flush first to include queued updates.
func (e *Engine) Digests(ctx context.Context, visit func(slot uint16, profile uint8, id string, digest index.TermDigest) bool) error {
	return e.guarded(func() error {
		reader, err := e.bleve.Reader()
		if err != nil {
			return err
		}
		defer reader.Close()
		more := true
		for _, segment := range reader.(*scorch.IndexSnapshot).Segments() {
			digests, err := segmentDigests(ctx, segment)
			if err != nil {
				return err
			}
			live := segment.DocNumbersLive().Iterator()
			for more && live.HasNext() {
				number := live.Next()
				raw, err := segment.DocID(uint64(number))
				if err != nil {
					return err
				}
				if slot, profile, id, ok := splitID(raw); ok {
					more = visit(slot, profile, id, digests[number])
				}
			}
		}
		return nil
	})
}

// segmentDigests returns the fingerprint of each document of a segment, deleted
// ones included, by its number there.
func segmentDigests(ctx context.Context, segment *scorch.SegmentSnapshot) ([]index.TermDigest, error) {
	digests := make([]index.TermDigest, segment.FullSize())
	dictionary, err := segment.Segment().Dictionary(termField)
	if err != nil {
		return nil, err
	}
	terms := dictionary.AutomatonIterator(nil, nil, nil)
	for entry, err := terms.Next(); entry != nil || err != nil; entry, err = terms.Next() {
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
		list, err := dictionary.PostingsList([]byte(entry.Term), nil, nil)
		if err != nil {
			return nil, err
		}
		hash := index.TermDigest(xxhash.Sum64String(entry.Term))
		for numbers := bitmapOf(list).Iterator(); numbers.HasNext(); {
			digests[numbers.Next()] += hash
		}
	}
	return digests, nil
}
