package archive

import (
	"context"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// rivalSpan is how far from a block's first or last entry its sealed rivals are looked for. The entries that it shares
// with one that ends elsewhere are stored twice.
const rivalSpan = time.Minute

// writeBlock stores those entries of a block that its home lacks.
//
// The block's key may be taken, by an earlier attempt or by a rival. A rival comes from another copy of the log, such as
// one that was reverted, and may have some of the same entries or none. writeBlock drops the entries that such blocks
// have, and stores the others under a later Part.
func (s *Shipper) writeBlock(ctx context.Context, b addressedBlock) error {
	ctx, cancel := context.WithTimeout(ctx, shipTimeout)
	defer cancel()
	for len(b.block.Lines) > 0 {
		taken, sealed, err := s.tryBlock(ctx, &b)
		if err != nil {
			return err
		}
		if taken != nil {
			rival, _ := audit.DecodeBlock(taken) // a corrupt block has no entries
			b.block = b.block.Without(rival)
			b.block.Part += audit.PartStride
			continue
		}
		if len(sealed) == 0 {
			return nil
		}
		for _, second := range sealed {
			if err := s.dropSealedLines(ctx, &b, second); err != nil {
				return err
			}
		}
		b.block.Part += audit.PartStride + 1 // with the fingerprint of a sealed block, it would count as a replay
	}
	return nil
}

// tryBlock stores a block if it has no rival. Otherwise it returns the body that has its key, or the seconds at which
// sealed rivals end.
func (s *Shipper) tryBlock(ctx context.Context, b *addressedBlock) (taken []byte, sealed []int64, err error) {
	write, err := b.block.Write(b.subject, s.Keep)
	if err != nil {
		return nil, nil, err
	}
	hint := &prefetch.Hint{Keys: []record.Key{write.Key, audit.IndexKey(b.subject)}}
	err = backend.Update(prefetch.With(ctx, hint), s.Cluster, b.subject, func(tx *txn.Tx) error {
		taken, sealed = nil, nil
		old, found, err := tx.Get(write.Key)
		if err != nil {
			return err
		}
		if found {
			taken = append([]byte{}, old.Body...)
			return nil
		}
		sealed, err = sealedRivals(tx, write.Key, time.UnixMicro(b.block.Lines[0].Time), b.block.End())
		if err != nil {
			return err
		}
		if len(sealed) > 0 {
			return nil
		}
		return s.putBlock(tx, b, write)
	})
	return taken, sealed, err
}

// sealedRivals returns the seconds near some times at which a sealed block with the fingerprint of a key ends.
func sealedRivals(tx *txn.Tx, key record.Key, near ...time.Time) (seconds []int64, err error) {
	indexed, found, err := tx.Get(audit.IndexKey(key.Subject))
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, nil
	}
	header, err := audit.DecodeIndexHeader(indexed)
	if err != nil {
		return nil, err
	}
	for _, at := range near {
		from, to := at.Add(-rivalSpan).Unix(), at.Add(rivalSpan).Unix()
		if !header.Chained || from > header.Closed {
			continue
		}
		for each, err := range volumesWithin(tx.Untracked(), key.Subject, from, to) {
			if err != nil {
				return nil, err
			}
			for _, page := range each.manifest {
				for second := max(from, page.First); second <= min(to, page.Last); second++ {
					if !slices.Contains(seconds, second) && page.HasBlock(audit.FingerprintOf(key.Rest, second)) {
						seconds = append(seconds, second)
					}
				}
			}
		}
	}
	return seconds, nil
}

// dropSealedLines removes from a block the entries of its sealed rivals that end in a second.
func (s *Shipper) dropSealedLines(ctx context.Context, b *addressedBlock, second int64) error {
	r, at := &reader{Archive: &Archive{Cluster: s.Cluster, Objects: s.Objects}}, time.Unix(second, 0)
	found, err := r.sealedWithin(ctx, []record.Subject{b.subject}, &audit.Query{}, at, at)
	if err != nil {
		return err
	}
	fingerprint := audit.FingerprintOf(b.block.Key(b.subject).Rest, second)
	for _, f := range found {
		if audit.FingerprintOf(f.Key.Rest, f.Time) != fingerprint {
			continue
		}
		rival, _ := f.Sealed.Decode() // a corrupt block has no entries
		b.block = b.block.Without(rival)
	}
	return nil
}
