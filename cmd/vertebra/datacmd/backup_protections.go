package datacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"vertebra/api"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	"vertebra/cluster/recovery"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// findProtections returns the protections that a cluster has recorded since a time, and for which lacks is true. It
// prints what it cannot read.
func findProtections(
	ctx context.Context, out io.Writer, c archive.Cluster, since time.Time, lacks func(record.Protection) bool,
) ([]record.Protection, error) {
	var later recovery.LaterChanges
	found, err := later.RecordedProtections(ctx, c, since, lacks)
	printOmissions(out, &later)
	return found, err
}

// findShardProtections returns the recorded protections that the restore of one shard must reapply.
func (r *restoreOptions) findShardProtections(ctx context.Context) ([]record.Protection, error) {
	cut := r.Moment.Cut
	at := slices.IndexFunc(cut.Shards, func(s archive.ShardCut) bool { return s.Shard == r.shard })
	if r.exactly || at < 0 { // the restore itself rejects an unknown shard
		return nil, nil
	}
	lacks := func(p record.Protection) bool { return recovery.ShardLacks(cut, cut.Shards[at], p) }
	return findProtections(ctx, r.Stdout, r.Archive.Cluster(r.Moment.Backup.Cluster), cut.Time, lacks)
}

// applyProtections reapplies protections in shards that have just been recovered or restored. only lists them, and is
// empty if all have been. version is the cluster version of their data.
func applyProtections(
	ctx context.Context, out io.Writer, dir string, keys *sealed.Keyring, only []base.ShardID, all []record.Protection,
	version int,
) error {
	if len(all) == 0 {
		return nil
	}
	count, err := recovery.ApplyProtections(ctx, dir, keys, only, all, api.Comparisons(time.Now(), version))
	if err != nil {
		return fmt.Errorf("cannot reapply the later protections, so repeat the command before you start the node: %w", err)
	}
	if count > 0 {
		fmt.Fprintf(out, "restrictions, opt-outs and revocations reapplied: %d\n", count)
	}
	return nil
}
