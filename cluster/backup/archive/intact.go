package archive

import (
	"context"
	"slices"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
)

// NewestIntact returns the cluster's newest point in time that can be read back in full, and false if there is none.
// If notAfter is not zero, later points are ignored. If include is not nil, only the shards that it selects must be
// readable.
//
// It reads about as much as a restore does, so it is meant for when damage has been found. Missing and corrupt objects
// are skipped. An error means that the archive could not be read.
func (c Cluster) NewestIntact(ctx context.Context, notAfter time.Time, include func(ShardCut) bool) (Moment, bool, error) {
	backups, _, err := c.Backups(ctx)
	if err != nil {
		return Moment{}, false, err
	}
	search := intactSearch{c, notAfter, include, map[string]readableChain{}}
	for _, b := range slices.Backward(backups) {
		if ok, err := search.accepts(ctx, b.Cut); err != nil {
			return Moment{}, false, err
		} else if ok { // otherwise the cuts that follow it need the same damaged objects
			cut, err := search.newestAfter(ctx, b)
			return Moment{Backup: b, Cut: cut}, err == nil, err
		}
	}
	return Moment{}, false, nil
}

// intactSearch is the state of one call of NewestIntact, which reads each chain only once.
type intactSearch struct {
	cluster  Cluster
	notAfter time.Time
	include  func(ShardCut) bool
	chains   map[string]readableChain
}

// readableChain describes how much of a chain can be read.
type readableChain struct {
	base bool
	// end is the last entry before any gap or damage.
	end consensus.EntryID
	// allSegments is true if no segment is corrupt, so that a restore would continue in the journal.
	allSegments bool
}

// newestAfter returns the newest acceptable cut that follows a backup, or else the backup's own.
func (s intactSearch) newestAfter(ctx context.Context, b Backup) (Cut, error) {
	names, _, err := s.cluster.cutNames(ctx, b.ID)
	newest := b.Cut
	// Bisect: the acceptable cuts come before all others. An unreadable object is dropped from the candidates.
	for len(names) > 0 && err == nil {
		middle := len(names) / 2
		var cuts []Cut
		if cuts, err = s.cluster.archive.getCuts(ctx, names[middle]); objstore.IsDamage(err) {
			names, err = slices.Delete(names, middle, middle+1), nil
			continue
		}
		rest := names[:middle]
		for _, cut := range cuts {
			if ok, err := s.accepts(ctx, cut); err != nil {
				return newest, err
			} else if ok {
				newest, rest = cut, names[middle+1:]
			}
		}
		names = rest
	}
	return newest, err
}

// accepts reports whether a cut is early enough and readable.
func (s intactSearch) accepts(ctx context.Context, cut Cut) (bool, error) {
	if !s.notAfter.IsZero() && cut.Time.After(s.notAfter) {
		return false, nil
	}
	var tails []*tail
	for _, shard := range cut.Shards {
		if s.include != nil && !s.include(shard) {
			continue
		}
		chain, known := s.chains[shard.Chain]
		if !known {
			var err error
			if chain, err = s.readChain(ctx, shard); err != nil && !objstore.IsDamage(err) {
				return false, err
			}
			s.chains[shard.Chain] = chain
		}
		if !chain.base {
			return false, nil
		}
		if chain.end.Index < shard.Index {
			if !chain.allSegments || chain.end.Index < shard.segmentsEnd().Index {
				return false, nil
			}
			tails = append(tails, &tail{to: shard, end: chain.end})
		}
	}
	err := s.cluster.readTails(ctx, tails)
	return err == nil && !slices.ContainsFunc(tails, func(t *tail) bool { return !t.end.Matches(t.to.EntryID) }), err
}

// readChain reads a shard's chain up to its end or the first error.
func (s intactSearch) readChain(ctx context.Context, shard ShardCut) (readable readableChain, err error) {
	has, err := s.cluster.Chain(shard.Chain).Contents(ctx)
	if err != nil {
		return readable, err
	}
	parts := make([]int, len(has.Manifest.Parts))
	for i := range parts {
		parts[i] = i
	}
	for _, err := range has.Parts(ctx, parts) {
		if err != nil {
			return readable, err
		}
	}
	readable = readableChain{base: true, end: consensus.EntryID{Index: has.Manifest.Index, Term: has.Manifest.Term}}
	shard.Index = has.End() // Replay rejects this mark in the end, but only after it has checked every segment
	err = has.Replay(ctx, shard, func(entries []consensus.RawEntry) error {
		readable.end = entries[len(entries)-1].ID()
		return nil
	})
	readable.allSegments = readable.end.Index == has.End()
	return readable, err
}
