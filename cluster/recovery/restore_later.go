package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/datadir"
	"vertebra/storage"
	"vertebra/storage/record"
)

// LaterChanges configures how a restore treats the changes after its point in time. The later shards are loaded one at
// a time into a scratch store and compared with the restored ones. Reading only the log would be cheaper, but the log
// contains rejected changes, and has gaps where a shard got a new base.
type LaterChanges struct {
	// Sources are compared in order: first the restored cluster itself, then its successors.
	Sources []LaterSource
	// Recorded has, for each of those clusters by its ID, the protections that its newest point in time lacks.
	Recorded map[string][]record.Protection
	Tables   []TableComparison
	// Omissions describe, for the operator, the later data whose protections are not reapplied. Restore adds the shards
	// that it cannot read in full.
	Omissions []string
	// LostRecords describe the objects of recorded protections that are missing or unreadable.
	LostRecords []string
	// until is the argument of FindLater.
	until time.Time
}

// LaterSource is the newest point in time of one cluster.
type LaterSource struct {
	Moment archive.Moment
	// Records written before Since are ignored. A successor may have inherited older versions than the restored ones,
	// and must not bring back a password that was replaced.
	Since time.Time
}

// TableComparison is a table whose later changes are counted, and optionally reapplied.
type TableComparison struct {
	Table record.Table
	// If set, Reapply returns the part of a change to reapply, and must be idempotent. later is the record's later state.
	// Its version is 0 if it was deleted.
	Reapply func(restored record.Reader, later record.Record) (record.Mutation, error)
	// Deletions makes a restore look for deleted records in every shard, and not only in the control group.
	Deletions bool
	// If set, Withdrawn reports whether an absent record counts as deleted. By default all do.
	Withdrawn func(Absence) (bool, error)
	// If set, Share is like Reapply for a shared protection. The key of later has the subject that receives it.
	Share func(restored record.Reader, later record.Record) (record.Mutation, error)
	// If set, Downgrade rewrites the reapplied records whose format the restored cluster version does not permit.
	Downgrade Downgrade
	// Changed and Reapplied are set by Restore.
	Changed, Reapplied int
}

// Absence is a record that a restored shard has and a later one lacks.
type Absence struct {
	Record          record.Record
	Restored, Later record.Reader
	// InSuccessor is set if Later belongs to a successor, which may never have had the record.
	InSuccessor bool
}

// maxLeaderSkew is a generous bound on the clock skew between leaders.
const maxLeaderSkew = time.Hour

// compareLater compares the shards of every later source with the restored ones. states has the order of the cut, with
// nil for each shard to leave out.
func (r RestoreOptions) compareLater(ctx context.Context, states []*storage.Shard) error {
	if r.Later == nil {
		return nil
	}
	// The protections of each cluster precede those of its successors.
	own := r.Moment.Backup.Cluster
	if len(r.Later.Sources) == 0 || r.Later.Sources[0].Moment.Backup.Cluster != own {
		if err := r.reapplyRecorded(ctx, r.Later.Recorded[own], states); err != nil {
			return err
		}
	}
	for _, source := range r.Later.Sources {
		for _, s := range source.Moment.Cut.Shards {
			if !r.overlaps(s, states) {
				continue
			}
			err := r.compareSlots(ctx, source, s, states)
			if objstore.IsDamage(err) {
				err = r.compareIntact(ctx, source, s, states, err)
			}
			if err != nil {
				return fmt.Errorf("shard %d as it was at %s: %w", s.Shard, archive.Stamp(source.Moment.Cut.Time), err)
			}
		}
		if err := r.reapplyRecorded(ctx, r.Later.Recorded[source.Moment.Backup.Cluster], states); err != nil {
			return err
		}
	}
	return r.downgrade(ctx, states)
}

// overlaps reports whether a later shard shares slots with one of the states.
func (r RestoreOptions) overlaps(later archive.ShardCut, states []*storage.Shard) bool {
	for i, state := range states {
		if state != nil && sharesSlots(later, r.Moment.Cut.Shards[i]) {
			return true
		}
	}
	return false
}

// compareIntact falls back to the newest point in time at which the slots of a damaged shard can be read, and to the
// recorded protections after it. It notes what that may leave out.
func (r RestoreOptions) compareIntact(
	ctx context.Context, source LaterSource, slots archive.ShardCut, states []*storage.Shard, damage error,
) error {
	newest, cluster, upTo := source.Moment, source.Moment.Backup.Cluster, r.Moment.Cut
	needed := func(s archive.ShardCut) bool { return sharesSlots(s, slots) }
	intact, found, err := r.Archive.Cluster(cluster).NewestIntact(ctx, source.Moment.Cut.Time, needed)
	if found && intact.Cut.Time.After(upTo.Time) {
		source.Moment, upTo = intact, intact.Cut
		err = r.compareSlots(ctx, source, slots, states)
	}
	r.Later.omit("shard %d of cluster %s after %s, which cannot be read: %v",
		slots.Shard, cluster, archive.Stamp(upTo.Time), damage)
	if err != nil {
		return err
	}
	return r.reapplyBetween(ctx, upTo, newest, slots, states)
}

func (l *LaterChanges) omit(format string, args ...any) {
	l.Omissions = append(l.Omissions, fmt.Sprintf(format, args...))
}

// omitAfterLimit records once that a cluster has changes after the limit of the restore.
func (l *LaterChanges) omitAfterLimit(cluster string) {
	l.omit("cluster %s after %s, which is the limit of this restore", cluster, archive.Stamp(l.until))
	l.Omissions = slices.Compact(l.Omissions)
}

func sharesSlots(a, b archive.ShardCut) bool { return a.Low <= b.High && b.Low <= a.High }

// compareSlots loads each shard of a source that has some of the slots, and compares the records in those slots.
func (r RestoreOptions) compareSlots(
	ctx context.Context, source LaterSource, slots archive.ShardCut, states []*storage.Shard,
) error {
	for _, s := range source.Moment.Cut.Shards {
		if !sharesSlots(s, slots) {
			continue
		}
		chains, err := chainsOf(ctx, r.Archive, source.Moment, []archive.ShardCut{s})
		if err != nil {
			return err
		}
		err = datadir.WithScratch(r.FS, r.Dir, r.Keys, func(scratch *storage.Store) error {
			return readShard(ctx, scratch, chains[0], s, func(later *storage.View) error {
				for i := range r.Later.Tables {
					if err := r.compare(ctx, &r.Later.Tables[i], later, slots, source, states); err != nil {
						return err
					}
				}
				return nil
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// compare compares one table of a later shard with the restored shards, whose boundaries may differ.
func (r RestoreOptions) compare(
	ctx context.Context, c *TableComparison, later *storage.View, slots archive.ShardCut, source LaterSource,
	states []*storage.Shard,
) error {
	old, inSuccessor := source.Since.UnixMicro(), source.Moment.Backup.Cluster != r.Moment.Backup.Cluster
	records := []iter.Seq2[record.Record, error]{later.Records(c.Table, slots.Low, slots.High)}
	if slots.Shard == 0 || c.Deletions {
		for _, state := range states {
			if state != nil {
				records = append(records, c.deleted(slots, state, later, inSuccessor))
			}
		}
	}
	for _, some := range records {
		for now, err := range some {
			if err = errors.Join(err, ctx.Err()); err != nil {
				return err
			}
			if now.Version != 0 && now.Time < old {
				continue
			}
			if err := r.reapply(c, now, states); err != nil {
				return err
			}
		}
	}
	return nil
}

// reapply counts a later version of a record if it differs from the restored one, and reapplies its protection.
func (r RestoreOptions) reapply(c *TableComparison, now record.Record, states []*storage.Shard) error {
	return r.amendSubject(c, now.Key.Subject, states, func(restored *storage.View) (record.Mutation, error) {
		was, _, err := restored.Get(now.Key)
		if err != nil || was.Version == now.Version && was.Time == now.Time && bytes.Equal(was.Body, now.Body) {
			return record.Mutation{}, err
		}
		c.Changed++
		if c.Reapply == nil {
			return record.Mutation{}, nil
		}
		return c.Reapply(restored, now)
	})
}

// amendSubject applies a rule to a subject, unless its shard is left out. It counts a change in c.Reapplied.
func (r RestoreOptions) amendSubject(
	c *TableComparison, subject record.Subject, states []*storage.Shard, rule func(*storage.View) (record.Mutation, error),
) error {
	cuts, slot := r.Moment.Cut.Shards, subject.Slot()
	at := slices.IndexFunc(cuts, func(s archive.ShardCut) bool { return s.Low <= slot && slot <= s.High })
	if at < 0 {
		return fmt.Errorf("%w: the cut has no shard with slot %d", objstore.ErrDamaged, slot)
	}
	if states[at] == nil {
		return nil
	}
	made, err := r.amender.apply(states[at], cuts[at].Index, rule)
	if made {
		c.Reapplied++
	}
	return err
}

// deleted yields the keys of the records in some slots that a restored shard has and a later one lacks. It skips the
// slots that the later shard does not own, whose records are elsewhere.
func (c *TableComparison) deleted(
	slots archive.ShardCut, restored *storage.Shard, later *storage.View, inSuccessor bool,
) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		low := max(slots.Low, restored.Bounds().Low, later.Bounds().Low)
		high := min(slots.High, restored.Bounds().High, later.Bounds().High)
		if low > high {
			return
		}
		before, err := restored.View(restored.AppliedIndex())
		if err != nil {
			yield(record.Record{}, err)
			return
		}
		defer before.Close()
		for was, err := range before.Records(c.Table, low, high) {
			var gone bool
			if err == nil {
				gone, err = c.isDeleted(Absence{Record: was, Restored: before, Later: later, InSuccessor: inSuccessor})
			}
			if (err != nil || gone) && !yield(record.Record{Key: was.Key}, err) {
				return
			}
		}
	}
}

// isDeleted reports whether a restored record is indeed absent later, and counts as deleted.
func (c *TableComparison) isDeleted(a Absence) (bool, error) {
	_, stays, err := a.Later.Get(a.Record.Key)
	switch {
	case err != nil:
		return false, err
	case stays:
		return false, nil
	case c.Withdrawn == nil:
		return true, nil
	}
	return c.Withdrawn(a)
}
