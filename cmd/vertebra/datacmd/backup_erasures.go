package datacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"vertebra/api"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// findErasures is the search for erasures behind every way back to older data. It returns those that a point in time
// may lack, from its own cluster and the successors in later, and prints what it cannot check.
func findErasures(
	ctx context.Context, out io.Writer, a *archive.Archive, m archive.Moment, later *recovery.LaterChanges,
) backup.RestoredErasures {
	var successors []string
	for _, source := range later.Sources {
		successors = append(successors, source.Moment.Backup.Cluster)
	}
	found := backup.FindErasures(ctx, a, m, successors)
	for _, reason := range found.Unchecked {
		fmt.Fprintln(out, uncheckedWarning, reason)
	}
	if found.NeverRecorded {
		fmt.Fprintln(out, "could not check for erased people: the release that wrote this archive records no erasures")
	}
	for _, omission := range later.Omissions {
		fmt.Fprintln(out, "could not check for people who were erased in", omission)
	}
	return found
}

const uncheckedWarning = "WARNING: could not check for erased people:"

// findSuccessors returns the clusters that took over from a point in time. If no retry could read them, it returns none
// with a warning.
func findSuccessors(
	ctx context.Context, out io.Writer, a *archive.Archive, m archive.Moment,
) (*recovery.LaterChanges, error) {
	later, err := recovery.FindLater(ctx, a, m, false, nil, time.Time{})
	if objstore.IsUnreadable(err) {
		return withoutSuccessors(out, err), nil
	}
	return later, err
}

// findErasures is the function of that name for a restore. It fails if another attempt may find more, unless the
// restore is exact.
func (r *restoreOptions) findErasures(
	ctx context.Context, later *recovery.LaterChanges,
) (backup.RestoredErasures, error) {
	found := findErasures(ctx, r.Stdout, r.Archive, r.Moment, later)
	if found.Unreachable != nil && !r.exactly {
		return found, fmt.Errorf("cannot read the later erasures (--exactly restores without them): %w", found.Unreachable)
	}
	return found, nil
}

// withoutSuccessors warns that the search for successors has failed, and returns none.
func withoutSuccessors(out io.Writer, cause error) *recovery.LaterChanges {
	fmt.Fprintln(out, uncheckedWarning, "cannot look for successors:", cause)
	return &recovery.LaterChanges{}
}

// search searches the archives for the erasures and protections that the shards of a data directory may lack. It
// fails if an archive is unreachable, and only warns of an object that no retry could read.
func (c archiveCheck) search(
	ctx context.Context, out io.Writer, r recovery.SurvivingState, only []base.ShardID, keys *sealed.Keyring,
) (all backup.RecoveredErasures, protections []record.Protection, _ error) {
	var ends []time.Time
	for _, s := range r.Shards {
		if len(only) == 0 || slices.Contains(only, s.Shard) {
			ends = append(ends, s.CompleteTo)
		}
	}
	all.Since = slices.MinFunc(ends, time.Time.Compare)
	search := func(location string) error {
		a, err := archive.Open(location, keys)
		if err != nil {
			return err
		}
		// Only the first contact has a time limit, because a long record may take longer to read.
		contact, cancel := context.WithTimeout(ctx, archiveCheckTimeout)
		defer cancel()
		m, _, err := r.BehindArchive(contact, a, only)
		if err != nil {
			return err
		}
		later := &recovery.LaterChanges{}
		if len(only) == 0 { // otherwise the cluster is still running, so it has no successor
			m.Cut.Time = slices.MaxFunc(ends, time.Time.Compare)
			if later, err = recovery.FindLater(ctx, a, m, true, nil, time.Time{}); objstore.IsUnreadable(err) {
				later = withoutSuccessors(out, err)
			} else if err != nil {
				return err
			}
		}
		m.Cut.Time = all.Since
		found := findErasures(ctx, out, a, m, later)
		if found.Unreachable != nil {
			return found.Unreachable
		}
		all.Erasures = append(all.Erasures, found.Erasures...)
		all.Unchecked = append(all.Unchecked, found.Unchecked...)
		lacks := func(p record.Protection) bool { return r.Lacks(p, only) }
		recorded, err := findProtections(ctx, out, a.Cluster(r.Cluster), all.Since, lacks)
		protections = append(protections, recorded...)
		return err
	}
	locations := slices.Concat(r.Archives, r.ErasureArchives)
	if c.location != "" {
		locations = []string{c.location}
	}
	slices.Sort(locations)
	for _, location := range slices.Compact(locations) {
		if c.ignore {
			fmt.Fprintln(out, uncheckedWarning, location, "is ignored")
			printOmissions(out, &recovery.LaterChanges{Omissions: []string{location + ", which is ignored"}})
		} else if err := search(location); err != nil {
			return all, nil, unreadableArchive(location, err)
		}
	}
	if len(locations) == 0 && len(only) == 0 {
		fmt.Fprintln(out, "No archive records erasures: repeat any that this directory has missed.")
	} else if len(all.Erasures) > 0 {
		fmt.Fprintf(out, "erasures in the archives to apply again: %d\n", len(all.With(nil)))
	}
	return all, protections, nil
}

// applyErasures erases people again in shards that have just been recovered or restored.
func applyErasures(ctx context.Context, out io.Writer, o recovery.ErasureOptions) error {
	o.Step = api.ErasureStep(time.Now())
	count, err := recovery.ApplyErasures(ctx, o)
	if err != nil {
		return fmt.Errorf("cannot apply the erasures again, so repeat the command before you start the node: %w", err)
	}
	if count > 0 {
		fmt.Fprintf(out, "erasures applied again: %d; once the node runs, vertebra erasure list shows the sweep\n", count)
	}
	return nil
}
