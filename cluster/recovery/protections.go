package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// RecordedProtections returns the protections that a cluster has recorded in its archive since a time, and for which
// lacks is true. It returns only the newest for each record, in a fixed order. It adds the objects that cannot be
// read to LostRecords.
func (l *LaterChanges) RecordedProtections(
	ctx context.Context, c archive.Cluster, since time.Time, lacks func(record.Protection) bool,
) ([]record.Protection, error) {
	all, err := c.Protections(ctx, since, func(err error) {
		if lost := fmt.Sprint("an object that cannot be read: ", err); !slices.Contains(l.LostRecords, lost) {
			l.LostRecords = append(l.LostRecords, lost)
		}
	})
	if err != nil {
		return nil, err
	}
	return newestOfEach(slices.DeleteFunc(all, func(p record.Protection) bool { return !lacks(p) })), nil
}

// newestOfEach keeps the newest protection of each record, and sorts them by their keys.
func newestOfEach(all []record.Protection) []record.Protection {
	slices.SortStableFunc(all, func(a, b record.Protection) int {
		byKey := cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Table, b.Table), slices.Compare(a.Rest, b.Rest))
		return cmp.Or(byKey, cmp.Compare(b.Index, a.Index))
	})
	return slices.CompactFunc(all, func(a, b record.Protection) bool { return a.Key() == b.Key() })
}

// findRecorded adds the protections that a cluster has recorded after its newest point in time.
func (l *LaterChanges) findRecorded(ctx context.Context, a *archive.Archive, newest archive.Moment) error {
	cluster, isCutShort := newest.Backup.Cluster, false
	found, err := l.RecordedProtections(ctx, a.Cluster(cluster), newest.Cut.Time, func(p record.Protection) bool {
		isTooNew := !l.until.IsZero() && p.Time.After(l.until)
		isCutShort = isCutShort || isTooNew
		return !isTooNew && !newest.Cut.Has(p)
	})
	if isCutShort {
		l.omitAfterLimit(cluster)
	}
	if len(found) > 0 {
		l.Recorded[cluster] = found
	}
	return err
}

// ranUntil returns the latest time at which a cluster is known to have run.
func (l *LaterChanges) ranUntil(newest archive.Moment) time.Time {
	until := newest.Cut.Time
	for _, p := range l.Recorded[newest.Backup.Cluster] {
		if p.Time.After(until) {
			until = p.Time
		}
	}
	return until
}

// reapplyBetween reapplies the recorded protections of some slots that follow one cut, up to a later point in time.
func (r RestoreOptions) reapplyBetween(
	ctx context.Context, from archive.Cut, to archive.Moment, slots archive.ShardCut, states []*storage.Shard,
) error {
	lacks := func(p record.Protection) bool {
		slot := record.Subject(p.Subject).Slot()
		return slots.Low <= slot && slot <= slots.High && !from.Has(p) && to.Cut.Has(p)
	}
	recorded, err := r.Later.RecordedProtections(ctx, r.Archive.Cluster(to.Backup.Cluster), from.Time, lacks)
	if err != nil {
		return err
	}
	return r.reapplyRecorded(ctx, recorded, states)
}

// reapplyRecorded reapplies recorded protections. states is as in compareLater.
func (r RestoreOptions) reapplyRecorded(ctx context.Context, all []record.Protection, states []*storage.Shard) error {
	for _, p := range all {
		if err := ctx.Err(); err != nil {
			return err
		}
		table, err := comparisonOf(r.Later.Tables, p)
		if err != nil {
			return err
		}
		if err := r.reapply(table, p.Record(), states); err != nil {
			return fmt.Errorf("a recorded protection: %w", err)
		}
	}
	return nil
}

// comparisonOf returns the comparison that can reapply a protection.
func comparisonOf(tables []TableComparison, p record.Protection) (*TableComparison, error) {
	at := slices.IndexFunc(tables, func(c TableComparison) bool { return c.Table == p.Table && c.Reapply != nil })
	if at < 0 {
		return nil, fmt.Errorf("%w: it has a protection of table %d", archive.ErrNewer, p.Table)
	}
	return &tables[at], nil
}

// Lacks reports whether the directory may lack a protection that belongs to one of the given shards, or to any shard if
// there are none. It compares times, because the end of a log may never have been committed.
func (r SurvivingState) Lacks(p record.Protection, only []base.ShardID) bool {
	slot := record.Subject(p.Subject).Slot()
	return slices.ContainsFunc(r.Shards, func(s SurvivingShard) bool {
		isChosen := len(only) == 0 || slices.Contains(only, s.Shard)
		return isChosen && !s.Missing && s.low <= slot && slot <= s.high && !p.Time.Before(s.CompleteTo)
	})
}

// ApplyProtections reapplies protections to the shards of a stopped node that have just been recovered, or restored on
// their own. Every protection must belong to such a shard. It returns the number that changed something.
func ApplyProtections(
	ctx context.Context, dir string, keys *sealed.Keyring, all []record.Protection, tables []TableComparison,
) (count int, err error) {
	store, err := datadir.OpenStopped(dir, keys)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	surviving, err := inspectStore(store) // this opens the shards
	if err != nil {
		return 0, err
	}
	all = newestOfEach(all) // several archives may have the same one
	for _, id := range store.ShardIDs() {
		bounds := store.LookupShard(id).Bounds()
		own := slices.DeleteFunc(slices.Clone(all), func(p record.Protection) bool {
			return !bounds.Owns(record.Subject(p.Subject).Slot())
		})
		if len(own) == 0 {
			continue
		}
		reapply := func(group *consensus.Group, state *storage.Shard) error {
			changed, err := commitProtections(ctx, group, state, own, tables)
			count += changed
			return err
		}
		if err := withGroup(ctx, store, base.ShardID(id), surviving.Identity, reapply); err != nil {
			return count, fmt.Errorf("shard %d: %w", id, err)
		}
	}
	return count, nil
}

func commitProtections(
	ctx context.Context, group *consensus.Group, state *storage.Shard, all []record.Protection, tables []TableComparison,
) (count int, _ error) {
	for _, p := range all {
		table, err := comparisonOf(tables, p)
		if err != nil {
			return count, err
		}
		change, err := decide(state, func(v *storage.View) (record.Mutation, error) {
			return table.Reapply(v, p.Record())
		})
		if err != nil {
			return count, err
		}
		if change.IsZero() {
			continue
		}
		if err := commit(ctx, group, state, change); err != nil {
			return count, err
		}
		count++
	}
	return count, nil
}
