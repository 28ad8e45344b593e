package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/storage"
	"vertebra/storage/record"
)

// readArchives sets Cluster, Archives and ErasureArchives from the control group of a stopped node.
func (r *SurvivingState) readArchives(log *storage.Log, state *storage.Shard) error {
	id, err := settingIn(log, state, control.ClusterIDKey())
	r.Cluster = string(id)
	err = errors.Join(err, r.readErasureArchives(log, state))
	raw, failed := settingIn(log, state, backup.PlanKey())
	if err := errors.Join(err, failed); err != nil || len(raw) == 0 {
		return err
	}
	var plan backup.Plan
	if err := json.Unmarshal(raw, &plan); err != nil {
		return err
	}
	if plan.Schedule != nil {
		r.Archives = append(r.Archives, plan.Schedule.Archive)
	}
	if plan.Last != nil && !slices.Contains(r.Archives, plan.Last.Archive) {
		r.Archives = append(r.Archives, plan.Last.Archive)
	}
	return nil
}

func (r *SurvivingState) readErasureArchives(log *storage.Log, state *storage.Shard) error {
	raw, err := settingIn(log, state, record.ErasureDestinationsKey())
	if err != nil || len(raw) == 0 {
		return err
	}
	var all []record.ErasureDestination
	err = json.Unmarshal(raw, &all)
	for _, d := range all {
		if d.Cluster == r.Cluster && d.Forgotten.IsZero() {
			r.ErasureArchives = append(r.ErasureArchives, d.Archive)
		}
	}
	return err
}

// settingIn returns a control record of a stopped node, taking unapplied log entries into account.
func settingIn(log *storage.Log, state *storage.Shard, key record.Key) ([]byte, error) {
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return nil, err
	}
	defer view.Close()
	stored, _, err := view.Get(key)
	if err != nil {
		return nil, err
	}
	later, err := unappliedWrites(log, state, key.Table)
	for _, w := range later {
		if w.Key == key && w.Version == stored.Version+1 { // any other write conflicts when it is applied
			stored.Version, stored.Body = w.Version, w.Body
		}
	}
	return slices.Clone(stored.Body), err
}

// BehindArchive returns the cluster's newest point in time in an archive, and the shards for which it has entries that
// the data directory lacks. If only is not empty, it compares just those shards.
func (r SurvivingState) BehindArchive(
	ctx context.Context, a *archive.Archive, only []base.ShardID,
) (archive.Moment, []base.ShardID, error) {
	if r.Cluster == "" {
		return archive.Moment{}, nil, errors.New("the data directory does not record its cluster's id")
	}
	newest, err := new(LaterChanges).newestOf(ctx, a, r.Cluster)
	if err == nil && newest.Cut.Time.IsZero() {
		err = objstore.ErrDamaged
	}
	var behind []base.ShardID
	for _, s := range r.Shards {
		if !s.Missing && (len(only) == 0 || slices.Contains(only, s.Shard)) && s.isBehind(newest.Cut) {
			behind = append(behind, s.Shard)
		}
	}
	return newest, behind, err
}

// isBehind reports whether a cut has committed entries that the replica lacks. A longer log of an earlier term ends in
// entries that were never committed. A shard that is not in the cut was either created after it or merged before it.
func (s SurvivingShard) isBehind(cut archive.Cut) bool {
	for _, archived := range cut.Shards {
		if base.ShardID(archived.Shard) == s.Shard {
			return archived.Term > s.Term || archived.Index > s.Last
		}
	}
	return cut.Time.After(s.CompleteTo)
}

// isAhead reports whether the replica could be recovered with entries that follow an archived one. A replica at the
// first index of an era has just been restored, and has no entries of its own.
func (s SurvivingShard) isAhead(archived archive.ShardCut) bool {
	return base.ShardID(archived.Shard) == s.Shard && !s.Missing && !s.BeforeSplit &&
		s.Term >= archived.Term && s.Last > archived.Index && s.Last%(1<<record.EraBits) != 0
}
