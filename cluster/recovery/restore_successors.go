package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/control"
	"vertebra/storage"
	"vertebra/storage/record"
)

// FindLater returns the sources of later protections for a restore of m. They are the newest point in time of m's own
// cluster, unless m was selected as the newest, and those of its successors: the clusters that took over from it by a
// restore or a recovery. It also reads the protections that each has recorded since. The caller sets Tables.
//
// A descendant that ran alongside its ancestor is probably a test copy, whose passwords and revocations must not reach
// production. It is listed as an omission, unless its id is among the confirmed successors.
//
// If until is not zero, later points in time are ignored, so that the result does not change as the archive grows.
func FindLater(
	ctx context.Context, a *archive.Archive, m archive.Moment, isNewest bool, confirmed []string, until time.Time,
) (*LaterChanges, error) {
	later := &LaterChanges{Recorded: map[string][]record.Protection{}, until: until}
	own := m
	if !isNewest {
		newest, err := later.newestOf(ctx, a, m.Backup.Cluster)
		if err != nil {
			return nil, err
		}
		if newest.Cut.Time.After(m.Cut.Time) {
			later.Sources = []LaterSource{{newest, m.Cut.Time.Add(-maxLeaderSkew)}}
			own = newest
		}
	}
	if err := later.findRecorded(ctx, a, m.Cut, own); err != nil {
		return nil, err
	}
	end := later.ranUntil(own)
	candidates, err := later.candidates(ctx, a, m, confirmed)
	if err != nil {
		return nil, err
	}
	for _, first := range candidates {
		newest, err := later.newestOf(ctx, a, first.Cluster)
		if err != nil {
			return nil, err
		}
		if !newest.Cut.Time.After(m.Cut.Time) {
			continue
		}
		created, descends, err := descent(ctx, a, first, m.Backup.Cluster)
		if err != nil && !objstore.IsUnreadable(err) {
			return nil, err
		}
		created = cmp.Or(created, first.Time)
		const advice = "if it took over, restore with --successor %[1]s"
		switch alongside := first.Time.Before(end) || created.Add(forkTolerance).Before(end); {
		case descends && !alongside, slices.Contains(confirmed, first.Cluster):
			later.Sources = append(later.Sources, LaterSource{newest, slices.MinFunc([]time.Time{created, end}, time.Time.Compare)})
			if err := later.findRecorded(ctx, a, m.Cut, newest); err != nil {
				return nil, err
			}
			end = later.ranUntil(newest)
		case descends:
			later.omit("cluster %s, a copy that ran alongside this one: "+advice, first.Cluster)
		default: // unrelated, damaged, or restored by a release that recorded no ancestors
			later.omit("cluster %s, which is not known to descend from this one: "+advice, first.Cluster)
		}
	}
	return later, nil
}

// forkTolerance is how far the clock of the machine that ran a restore or recovery may be behind the cluster's.
const forkTolerance = 5 * time.Minute

// candidates returns the oldest backup of each cluster that may descend from m's, in order of time. Every restore and
// recovery starts a later era, which rules out most other clusters without reading their data.
func (l *LaterChanges) candidates(
	ctx context.Context, a *archive.Archive, m archive.Moment, confirmed []string,
) (oldest []archive.Backup, _ error) {
	backups, unreadable, err := a.Backups(ctx)
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{m.Backup.Cluster: true}
	for _, b := range backups {
		laterEra := b.Shards[0].Index>>record.EraBits > m.Cut.Shards[0].Index>>record.EraBits
		if !seen[b.Cluster] && (laterEra || slices.Contains(confirmed, b.Cluster)) {
			oldest = append(oldest, b)
		}
		seen[b.Cluster] = true
	}
	for _, id := range confirmed {
		if !seen[id] {
			return nil, fmt.Errorf("the archive has no readable backup of the successor %q", id)
		}
	}
	for _, b := range unreadable {
		if !seen[b.Cluster] {
			l.omit("cluster %s, whose backups cannot be read: %v", b.Cluster, b.Err)
		}
		seen[b.Cluster] = true
	}
	return oldest, nil
}

// newestOf returns a cluster's newest point in time. If the object that describes it is damaged, it records an omission
// and returns the newest one whose description is readable.
func (l *LaterChanges) newestOf(ctx context.Context, a *archive.Archive, cluster string) (archive.Moment, error) {
	m, err := a.Find(ctx, archive.Choice{Cluster: cluster})
	damage, tooNew := err, err == nil && !l.until.IsZero() && m.Cut.Time.After(l.until)
	if !tooNew && !objstore.IsDamage(damage) {
		return m, err
	}
	m, _, err = a.Cluster(cluster).NewestIntact(ctx, l.until, func(archive.ShardCut) bool { return false })
	if tooNew {
		l.omitAfterLimit(cluster)
	} else {
		l.omit("cluster %s after %s, which cannot be read: %v", cluster, archive.Stamp(m.Cut.Time), damage)
	}
	return m, err
}

// descent reports whether the cluster of a backup descends from another, and when it was created if that is known. It
// loads the backup's control group into memory.
func descent(
	ctx context.Context, a *archive.Archive, b archive.Backup, from string,
) (created time.Time, descends bool, err error) {
	chains, err := chainsOf(ctx, a, archive.Moment{Backup: b, Cut: b.Cut}, b.Shards[:1])
	if err != nil {
		return created, false, err
	}
	err = readInMemory(ctx, chains[0], b.Shards[0], func(v *storage.View) error {
		ancestors, err := control.Ancestors(v)
		for _, ancestor := range ancestors {
			created, descends = ancestors[0].Forked, descends || strconv.FormatUint(ancestor.Cluster, 16) == from
		}
		return err
	})
	return created, descends, err
}
