package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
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
	all, err := c.Protections(ctx, since, lacks, func(err error) {
		if lost := fmt.Sprint("an object that cannot be read: ", err); !slices.Contains(l.LostRecords, lost) {
			l.LostRecords = append(l.LostRecords, lost)
		}
	})
	if err != nil {
		return nil, err
	}
	return newestOfEach(all), nil
}

// newestOfEach keeps the newest protection of each record, and sorts them by their keys. The shared ones follow, because
// their effect depends on the merges that the others leave. Several with one key may be of different records.
func newestOfEach(all []record.Protection) []record.Protection {
	shared := slices.DeleteFunc(slices.Clone(all), func(p record.Protection) bool { return !p.IsShared() })
	own := slices.DeleteFunc(all, record.Protection.IsShared)
	sortProtections(own)
	sortProtections(shared)
	own = slices.CompactFunc(own, func(a, b record.Protection) bool { return a.Key() == b.Key() })
	shared = slices.CompactFunc(shared, func(a, b record.Protection) bool { return reflect.DeepEqual(a, b) })
	return append(own, shared...)
}

// sortProtections sorts by key, and then from the newest to the oldest.
func sortProtections(all []record.Protection) {
	slices.SortStableFunc(all, func(a, b record.Protection) int {
		byKey := cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Table, b.Table), slices.Compare(a.Rest, b.Rest))
		return cmp.Or(byKey, cmp.Compare(b.Index, a.Index), slices.Compare(a.SharedWith, b.SharedWith))
	})
}

// findRecorded adds the protections that a cluster has recorded after its newest point in time. No point in time has
// records for the shared ones, so it adds all of those that follow the restored cut.
func (l *LaterChanges) findRecorded(
	ctx context.Context, a *archive.Archive, restored archive.Cut, newest archive.Moment,
) error {
	cluster, isCutShort := newest.Backup.Cluster, false
	found, err := l.RecordedProtections(ctx, a.Cluster(cluster), restored.Time, func(p record.Protection) bool {
		isTooNew := !l.until.IsZero() && p.Time.After(l.until)
		isCutShort = isCutShort || isTooNew
		if p.IsShared() {
			return !isTooNew && !restored.Has(p)
		}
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
		isInSlots := slots.Low <= slot && slot <= slots.High
		return isInSlots && !p.IsShared() && !from.Has(p) && to.Cut.Has(p) // findRecorded has the shared ones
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
		if p.IsShared() {
			err = r.share(table, p, states)
		} else {
			err = r.reapply(table, p.Record(), states)
		}
		if err != nil {
			return fmt.Errorf("a recorded protection: %w", err)
		}
	}
	return nil
}

// share applies a shared protection to each of its subjects.
func (r RestoreOptions) share(c *TableComparison, p record.Protection, states []*storage.Shard) error {
	for _, target := range p.Targets() {
		rule := func(restored *storage.View) (record.Mutation, error) { return c.Share(restored, target) }
		if err := r.amendSubject(c, target.Key.Subject, states, rule); err != nil {
			return err
		}
	}
	return nil
}

// ruleFor returns the function that applies a protection to one of its targets. It is nil if there is none.
func (c TableComparison) ruleFor(p record.Protection) func(record.Reader, record.Record) (record.Mutation, error) {
	if p.IsShared() {
		return c.Share
	}
	return c.Reapply
}

// comparisonOf returns the comparison that can reapply a protection.
func comparisonOf(tables []TableComparison, p record.Protection) (*TableComparison, error) {
	at := slices.IndexFunc(tables, func(c TableComparison) bool { return c.Table == p.Table && c.ruleFor(p) != nil })
	if at < 0 {
		return nil, fmt.Errorf("%w: it has a protection of table %d", objstore.ErrNewer, p.Table)
	}
	return &tables[at], nil
}

// Lacks reports whether the directory may lack a protection that belongs to one of the given shards, or to any shard if
// there are none. It compares times, because the end of a log may never have been committed.
func (r SurvivingState) Lacks(p record.Protection, only []base.ShardID) bool {
	return slices.ContainsFunc(r.Shards, func(s SurvivingShard) bool {
		isChosen := len(only) == 0 || slices.Contains(only, s.Shard)
		return isChosen && !s.Missing && concerns(p, s.low, s.high) && !p.Time.Before(s.CompleteTo)
	})
}

// ShardLacks reports whether a shard that is restored on its own to a cut may lack a protection. The shard may lose a
// merge that precedes a shared protection of another shard, and only their times can be compared.
func ShardLacks(cut archive.Cut, shard archive.ShardCut, p record.Protection) bool {
	if slot := record.Subject(p.Subject).Slot(); shard.Low <= slot && slot <= shard.High {
		return !cut.Has(p)
	}
	return concerns(p, shard.Low, shard.High) && !p.Time.Before(cut.Time)
}

// concerns reports whether any subject of a protection is in a range of slots.
func concerns(p record.Protection, low, high record.Slot) bool {
	return slices.ContainsFunc(p.Subjects(), func(s record.Subject) bool { return low <= s.Slot() && s.Slot() <= high })
}

// ApplyProtections reapplies protections to the shards of a stopped node that have just been recovered, or restored on
// their own. only lists them, and is empty if all have been. It returns the number of records that it has changed.
func ApplyProtections(
	ctx context.Context, dir string, keys *sealed.Keyring, only []base.ShardID, all []record.Protection,
	tables []TableComparison,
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
		if len(only) > 0 && !slices.Contains(only, base.ShardID(id)) {
			continue
		}
		bounds := store.LookupShard(id).Bounds()
		own := slices.DeleteFunc(slices.Clone(all), func(p record.Protection) bool {
			return !concerns(p, bounds.Low, bounds.High)
		})
		if len(own) == 0 {
			continue
		}
		reapply := func(group *consensus.Group, state *storage.Shard) error {
			changed, err := commitProtections(ctx, group, state, own, tables)
			count += changed
			if err != nil {
				return err
			}
			if len(only) == 0 {
				return nil
			}
			return handOver(ctx, group, state, own)
		}
		if err := withGroup(ctx, store, base.ShardID(id), surviving.Identity, reapply); err != nil {
			return count, fmt.Errorf("shard %d: %w", id, err)
		}
	}
	if len(only) > 0 { // the other shards have kept running, at the version of the protections
		return count, nil
	}
	return count, downgradeRecovered(ctx, store, surviving.Identity, tables)
}

// commitProtections applies protections to those of their subjects that belong to a shard.
func commitProtections(
	ctx context.Context, group *consensus.Group, state *storage.Shard, all []record.Protection, tables []TableComparison,
) (count int, _ error) {
	for _, p := range all {
		table, err := comparisonOf(tables, p)
		if err != nil {
			return count, err
		}
		for _, target := range p.Targets() {
			if !state.Bounds().Owns(target.Key.Slot()) {
				continue
			}
			change, err := decide(state, func(v *storage.View) (record.Mutation, error) {
				return table.ruleFor(p)(v, target)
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
	}
	return count, nil
}

// handOver leaves a note in a shard for each protection that is shared with a subject of another one. That shard is still
// running, so only the cluster can change it. Every protection must concern the given shard.
func handOver(ctx context.Context, group *consensus.Group, state *storage.Shard, all []record.Protection) error {
	isHere := func(s record.Subject) bool { return state.Bounds().Owns(s.Slot()) }
	for _, p := range all {
		subjects := p.Subjects()
		p.SharedWith = slices.DeleteFunc(slices.Clone(p.SharedWith), func(s string) bool {
			return isHere(record.Subject(s))
		})
		if !p.IsShared() {
			continue
		}
		note, err := p.HandoverNote(subjects[slices.IndexFunc(subjects, isHere)])
		if err != nil {
			return err
		}
		note.Version = 1
		change := record.Mutation{Subject: note.Key.Subject, Writes: []record.Write{note}}
		if err := commit(ctx, group, state, change); err != nil {
			return err
		}
	}
	return nil
}
