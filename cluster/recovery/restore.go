package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// A restore turns an empty directory into a new single-node cluster, which other nodes then join with empty disks:
//
//   1. Record that a restore is in progress, so that no node starts there.
//   2. Import each shard's base, and apply its log up to the cut.
//   3. Unless the restore is exact, reapply later restrictions, opt-outs and revocations (see [LaterChanges]).
//   4. Rewrite the control group to have only this node, a new cluster id and no backup schedule.
//   5. Start each shard's log in a new era, above every index in the archive.
//   6. Clear the record of step 1.
//
// After a crash the steps are repeated, and the parts and entries that are already on disk are kept.

// RestoreOptions holds the parameters of a restore.
type RestoreOptions struct {
	Archive *archive.Archive
	Moment  archive.Moment
	// Request identifies the options that selected Moment. datadir.UnfinishedRestore returns it to a retry.
	Request string
	// Dir is the data directory. FS defaults to the operating system's. If set, Keys encrypt the directory.
	Dir  string
	FS   storage.FS
	Keys *sealed.Keyring
	// NodeID and DataCentre describe the new node.
	NodeID, DataCentre string
	// Drop lists tables of the control group to empty, and Set records to write to it.
	Drop []record.Table
	Set  map[record.Key][]byte
	// If Later is nil, the cluster is restored exactly as it was.
	Later *LaterChanges
	// If set, OnShardLoaded is called for each loaded shard, possibly concurrently.
	OnShardLoaded func(shard.ShardID)
}

// Restore restores a point in time from an archive. It checks the listings for missing objects before it writes
// anything.
func Restore(ctx context.Context, r RestoreOptions) (err error) {
	cut := r.Moment.Cut
	chains, err := chainsOf(ctx, r.Archive, r.Moment, cut.Shards)
	if err != nil {
		return err
	}
	era, err := eraAfter(ctx, r.Archive, cut)
	if err != nil {
		return err
	}
	of := fmt.Sprintf("the cluster %s at %s", r.Moment.Backup.Cluster, archive.Stamp(cut.Time))
	if r.Later != nil {
		of += " with later protections"
	}
	store, goal, err := datadir.BeginRestore(r.FS, r.Dir, r.Keys, datadir.Restore{
		Recovery: datadir.Recovery{Self: datadir.Identity{Node: r.NodeID}, Era: era}, Of: of,
		Source: datadir.RestoreSource{Request: r.Request, Cluster: r.Moment.Backup.Cluster, Time: cut.Time, Later: r.Later != nil},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	faultpoint.Reach(ctx, faultpoint.RestoreBegun)

	states := make([]*storage.Shard, len(chains))
	loading, loadCtx := errgroup.WithContext(ctx)
	loading.SetLimit(min(runtime.GOMAXPROCS(0), 8))
	for i, chain := range chains {
		loading.Go(func() (err error) {
			if states[i], err = loadShard(loadCtx, store, chain, cut.Shards[i]); err == nil && r.OnShardLoaded != nil {
				r.OnShardLoaded(shard.ShardID(cut.Shards[i].Shard))
			}
			return err
		})
	}
	if err := loading.Wait(); err != nil {
		return err
	}
	faultpoint.Reach(ctx, faultpoint.RestoreLoaded)
	if err := thaw(states); err != nil {
		return err
	}
	if err := r.compareLater(ctx, states); err != nil {
		return err
	}
	notes, err := r.adopt(store, states, goal)
	if err != nil {
		return fmt.Errorf("the control group: %w", err)
	}
	faultpoint.Reach(ctx, faultpoint.RestoreAdopted)
	holdings := datadir.Holdings{}
	for _, state := range states {
		if err := startEra(store, state, goal.Self, goal.Era); err != nil {
			return err
		}
		faultpoint.Reach(ctx, faultpoint.RestoreShardFounded)
		holdings[shard.ShardID(state.ID())] = datadir.Holding{How: datadir.Added}
	}
	if notes[datadir.HoldingsKey], err = json.Marshal(holdings); err != nil {
		return err
	}
	return goal.End(r.FS, store, r.Dir, notes)
}

// eraAfter returns the first era that is used by neither the cut nor any backup in the archive.
func eraAfter(ctx context.Context, a *archive.Archive, cut archive.Cut) (era uint64, err error) {
	backups, _, err := a.Backups(ctx)
	for _, b := range append(backups, archive.Backup{Cut: cut}) {
		for _, s := range b.Shards {
			era = max(era, s.Index>>datadir.EraBits+1)
		}
	}
	return era, err
}

// RestoreBytes returns an upper bound on the bytes that a restore of m reads. Like Restore, it fails if objects are
// missing.
func RestoreBytes(ctx context.Context, a *archive.Archive, m archive.Moment) (bytes int64, err error) {
	chains, err := chainsOf(ctx, a, m, m.Cut.Shards)
	for _, chain := range chains {
		bytes += chain.BaseBytes + chain.LogBytes
	}
	return bytes, err
}

// chainsOf lists the chains of the given shards and checks that they reach m.
func chainsOf(
	ctx context.Context, a *archive.Archive, m archive.Moment, shards []archive.ShardCut,
) (chains []archive.Contents, err error) {
	if m.Cut.Version > versions.Newest {
		return nil, fmt.Errorf("%w: the backup is of cluster version %d, and this build knows %d", archive.ErrNewer, m.Cut.Version, versions.Newest)
	}
	for _, s := range shards {
		chain, err := a.Cluster(m.Backup.Cluster).Chain(s.Chain).Contents(ctx)
		if err == nil {
			err = chain.Reaches(s)
		}
		if err != nil {
			return nil, err
		}
		chains = append(chains, chain)
	}
	return chains, nil
}

// loadShard loads a shard into a store up to a cut. It resumes where an earlier attempt stopped.
func loadShard(
	ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut,
) (*storage.Shard, error) {
	state, err := store.Shard(storage.ShardID(to.Shard), to.Low, to.High)
	if err != nil {
		return nil, err
	}
	if state.AppliedIndex() == 0 {
		importer, err := store.Import(chain.Manifest)
		if err != nil {
			return nil, err
		}
		missing := importer.Missing()
		for part, err := range chain.Parts(ctx, missing) {
			if err == nil {
				err = importer.Add(missing[0], part)
			}
			missing = missing[1:]
			if err != nil {
				return nil, err
			}
		}
		if state, err = importer.Commit(nil); err != nil {
			return nil, err
		}
		faultpoint.Reach(ctx, faultpoint.RestoreBaseImported)
	}
	err = chain.Replay(ctx, to, func(logged []consensus.RawEntry) error {
		entries, err := backup.Decode(slices.DeleteFunc(slices.Clone(logged), func(l consensus.RawEntry) bool { return l.Index <= state.AppliedIndex() }))
		if err == nil {
			_, err = state.ApplyBatch(entries)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return state, state.Flush()
}

// applyAfterCut applies the mutation that rule returns to a restored state, and reports whether there was one. The
// mutation gets an index after the cut and bypasses the log, which is safe because other nodes receive this state as a
// snapshot.
func applyAfterCut(
	state *storage.Shard, cut archive.ShardCut, rule func(*storage.View) (record.Mutation, error),
) (bool, error) {
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return false, err
	}
	defer view.Close()
	m, err := rule(view)
	if err != nil || m.IsZero() {
		return false, err
	}
	m.Time = time.Now().UnixMicro()
	results, err := state.Apply(max(state.AppliedIndex(), cut.Index)+1, state.AppliedTerm(), []record.Command{{Kind: record.KindMutation, Mutation: m}})
	if err == nil && results[0].Conflict != nil {
		err = errors.New("a record was changed meanwhile")
	}
	return true, err
}

// dropBatchSize is how many records one mutation of a restore deletes.
const dropBatchSize = 1024

// adopt rewrites the control group for the new cluster, and returns the notes to store in the data directory.
func (r RestoreOptions) adopt(
	store *storage.Store, states []*storage.Shard, goal datadir.Restore,
) (notes map[string][]byte, err error) {
	change := func(rule func(*storage.View) (record.Mutation, error)) (bool, error) {
		return applyAfterCut(states[0], r.Moment.Cut.Shards[0], func(v *storage.View) (record.Mutation, error) {
			m, err := rule(v)
			if !m.IsZero() {
				m.Subject = backup.PlanKey().Subject
			}
			return m, err
		})
	}
	for _, table := range r.Drop {
		for more := true; more; {
			more, err = change(func(v *storage.View) (m record.Mutation, _ error) {
				for found, err := range v.Records(table, record.ControlSlot, record.ControlSlot) {
					if err != nil || len(m.Writes) == dropBatchSize {
						return m, err
					}
					m.Writes = append(m.Writes, record.Write{Key: found.Key})
				}
				return m, nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	self := placement.Node{ID: goal.Self.Node, Incarnation: goal.Self.Incarnation, DataCentre: r.DataCentre, State: placement.Active, Since: time.Now().UTC()}
	self.Addresses.Peer = goal.Self.String() // a placeholder until the node starts and registers its addresses
	_, err = change(func(v *storage.View) (record.Mutation, error) {
		changes, err := control.ResetMembers(v, self, r.Moment.Cut.Version)
		if err != nil {
			return record.Mutation{}, err
		}
		// Drop the schedule: a trial restore must not write to the original's archive or delete from it.
		writes := append(changes.Change.Writes, record.Write{Key: backup.PlanKey()})
		for key, body := range r.Set {
			old, _, failed := v.Get(key)
			writes, err = append(writes, record.Write{Key: key, Version: old.Version + 1, Body: body}), errors.Join(err, failed)
		}
		return record.Mutation{Writes: writes}, errors.Join(err, store.Log(0).SetStables(changes.Notes))
	})
	if err != nil {
		return nil, err
	}
	_, err = change(func(v *storage.View) (record.Mutation, error) {
		changes, err := control.MakeSoleNode(v, store.Log(0), placement.Server(goal.Self), goal.Cluster, states)
		notes = changes.Notes
		return changes.Change, err
	})
	return notes, err
}

// ReadAsOf calls read with a view of a subject's shard at m. It restores the shard into dir, encrypted with keys. The
// caller creates and removes dir.
func ReadAsOf(
	ctx context.Context, a *archive.Archive, m archive.Moment, subject record.Subject, dir string, keys *sealed.Keyring, read func(*storage.View) error,
) (err error) {
	at := slices.IndexFunc(m.Cut.Shards, func(s archive.ShardCut) bool { return s.Low <= subject.Slot() && subject.Slot() <= s.High })
	if at < 0 {
		return fmt.Errorf("%w: the cut has no shard with slot %d", archive.ErrDamaged, subject.Slot())
	}
	chains, err := chainsOf(ctx, a, m, m.Cut.Shards[at:at+1])
	if err != nil {
		return err
	}
	store, err := storage.Open(dir, storage.Options{FS: sealed.New(storage.OSFS(), keys, sealed.Options{})})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return readShard(ctx, store, chains[0], m.Cut.Shards[at], read)
}

// readShard loads a shard into a store and calls read with a view of it.
func readShard(
	ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut, read func(*storage.View) error,
) error {
	state, err := loadShard(ctx, store, chain, to)
	if err != nil {
		return err
	}
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return err
	}
	defer view.Close()
	return read(view)
}
