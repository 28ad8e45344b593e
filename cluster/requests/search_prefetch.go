package requests

import (
	"cmp"
	"context"
	"slices"

	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// If the context of a search has a [prefetch.Hint], a peer sends the listed records of its matches with its result, which
// saves a round trip for each. It reads them at the index that it searched. It leaves out a match that belongs to a shard
// which it did not search, or that does not fit. Such a match has no bundle, and so is read with calls of its own.

// hintForPeer returns the hint to send with a query, or nil. A node of Release10 rejects a request that has one.
func (rt *Router) hintForPeer(ctx context.Context, q *index.Query) *prefetch.Hint {
	if q.Tally != nil || rt.Host.Places.Version() < versions.Release11 {
		return nil
	}
	return prefetch.From(ctx)
}

// appendPrefetched appends the subjects and bundles of the matches to a response, until that would exceed readBytes. in has
// the replicas that were searched.
func appendPrefetched(resp []byte, found SearchResult, in []*shard.Replica, hint *prefetch.Hint) []byte {
	if found.TooMany {
		return resp
	}
	// Records are stored in the order of their slots, and a list that is read in part is read in that order too.
	slices.SortFunc(found.Matches, func(a, b index.Match) int {
		return cmp.Compare(record.Subject(a.Subject).Slot(), record.Subject(b.Subject).Slot())
	})
	var encoded []byte
	for _, m := range found.Matches {
		b, ok := bundleOfMatch(found, in, record.Subject(m.Subject), hint)
		if !ok {
			continue
		}
		encoded = appendBundle(encoded[:0], b)
		if len(resp)+len(encoded) > readBytes {
			break
		}
		resp = record.AppendBytes(record.AppendBytes(resp, m.Subject), encoded)
	}
	return resp
}

// bundleOfMatch collects a subject's records at the position of a search, or reports false if it cannot. It drops an error,
// because the requester's own read will meet it again or find another replica.
func bundleOfMatch(found SearchResult, in []*shard.Replica, subject record.Subject, hint *prefetch.Hint) (bundle, bool) {
	slot := subject.Slot()
	i := slices.IndexFunc(in, func(r *shard.Replica) bool { return r.State.Bounds().Owns(slot) })
	if i < 0 {
		return bundle{}, false
	}
	r := in[i]
	at := found.Position.Of(r.ID)
	view, err := r.State.LazyView(at.Index)
	if err != nil {
		return bundle{}, false
	}
	defer view.Close()
	// After a split or a merge, the requester may look for the subject in another shard, at another index.
	if b := view.Bounds(); b.Generation != at.Generation || shard.HasMoved(b, slot) {
		return bundle{}, false
	}
	b, err := bundleOfHint(r, view, subject, hint)
	return b, err == nil
}

// prefetched decodes what appendPrefetched has written for a hint.
func (c *decoder) prefetched(hint *prefetch.Hint) map[record.Subject]bundle {
	if len(c.Rest) == 0 {
		return nil
	}
	bundles := map[record.Subject]bundle{}
	for len(c.Rest) > 0 && !c.Bad {
		subject := record.Subject(c.Bytes())
		b, err := decodeBundle(c.Bytes(), subject)
		if err != nil {
			c.Bad = true
		}
		b.hint = hint
		bundles[subject] = b
	}
	return bundles
}
