package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/placement"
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
// After a crash the steps are repeated, and the parts and entries that are already on disk are kept. restore_share.go
// has the steps of a restore onto several nodes.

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
	// If set, Nodes has the ID and data centre of every node of the new cluster, including this one. The restore then
	// loads only this node's share, and every other node must restore its own with the same options.
	Nodes []placement.Node
	// Drop lists tables of the control group to empty, and Set records to write to it.
	Drop []record.Table
	Set  map[record.Key][]byte
	// Unused means that no cluster has ever run on the backup, so that there are no lost versions to leave room for.
	Unused bool
	// If Later is nil, the cluster is restored exactly as it was.
	Later *LaterChanges
	// If set, OnShardLoaded is called for each loaded shard, possibly concurrently.
	OnShardLoaded func(base.ShardID)
	// If set, OnPlanned is called once a restore with Nodes knows its share.
	OnPlanned func(Share)

	amender  amender
	rewrites []tableRewrite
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
	if !r.Unused {
		era = max(era, record.FirstEraAfterLoss)
	}
	of := fmt.Sprintf("the cluster %s at %s", r.Moment.Backup.Cluster, archive.Stamp(cut.Time))
	if len(r.Nodes) > 0 {
		terms := r.terms()
		of = fmt.Sprintf("%s with %s and the erasures %s, on %s,", terms.Moment, terms.Later, terms.Records, terms.Nodes)
	} else if r.Later != nil {
		of += " with later protections"
	}
	store, goal, err := datadir.BeginRestore(r.FS, r.Dir, r.Keys, datadir.Restore{
		Recovery: datadir.Recovery{Self: datadir.Identity{Node: r.NodeID}, Era: era}, Of: of,
		Source: datadir.RestoreSource{
			Request: r.Request, Cluster: r.Moment.Backup.Cluster, Time: cut.Time, Later: r.Later != nil, Until: r.Until(),
		},
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	faultpoint.Reach(ctx, faultpoint.RestoreBegun)
	if goal.Loaded {
		return nil
	}
	if r.rewrites, err = r.planDowngrade(ctx, chains[0]); err != nil {
		return fmt.Errorf("the control group: %w", err)
	}
	if len(r.Nodes) > 0 {
		return r.restoreShare(ctx, store, chains, goal)
	}
	return r.restoreAll(ctx, store, chains, goal)
}

// restoreAll performs steps 2 to 6.
func (r RestoreOptions) restoreAll(
	ctx context.Context, store *storage.Store, chains []archive.Contents, goal datadir.Restore,
) error {
	var all []int
	for i := range chains {
		all = append(all, i)
	}
	states, err := r.loadAll(ctx, all, func(ctx context.Context, i int) (*storage.Shard, error) {
		return loadShard(ctx, store, chains[i], r.Moment.Cut.Shards[i])
	})
	if err != nil {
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
		holdings[base.ShardID(state.ID())] = datadir.Holding{How: datadir.Added}
	}
	if notes[datadir.HoldingsKey], err = json.Marshal(holdings); err != nil {
		return err
	}
	return goal.End(r.FS, store, r.Dir, notes)
}

// loadAll calls load concurrently for some positions in the cut. It returns the states at their positions.
func (r RestoreOptions) loadAll(
	ctx context.Context, positions []int, load func(context.Context, int) (*storage.Shard, error),
) ([]*storage.Shard, error) {
	states := make([]*storage.Shard, len(r.Moment.Cut.Shards))
	loading, ctx := errgroup.WithContext(ctx)
	loading.SetLimit(min(runtime.GOMAXPROCS(0), 8))
	for _, i := range positions {
		loading.Go(func() (err error) {
			states[i], err = load(ctx, i)
			if err == nil && r.OnShardLoaded != nil {
				r.OnShardLoaded(base.ShardID(states[i].ID()))
			}
			return err
		})
	}
	return states, loading.Wait()
}

// parentOf returns the ID of a point in time's cluster as a number.
func parentOf(m archive.Moment) uint64 {
	id, _ := strconv.ParseUint(m.Backup.Cluster, 16, 64) // a cluster generates its ID in this form
	return id
}

// eraAfter returns the first era that is used by neither the cut nor any backup in the archive.
func eraAfter(ctx context.Context, a *archive.Archive, cut archive.Cut) (era uint64, err error) {
	backups, _, err := a.Backups(ctx)
	for _, b := range append(backups, archive.Backup{Cut: cut}) {
		for _, s := range b.Shards {
			era = max(era, s.Index>>record.EraBits+1)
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
		return nil, fmt.Errorf("%w: the backup is of cluster version %d, and this build knows %d", objstore.ErrNewer, m.Cut.Version, versions.Newest)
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

// loadShard loads a shard into a store up to a cut. It resumes where an earlier attempt stopped. The archive verifies
// the name and the SHA-256 of each part, so their records are not decoded.
func loadShard(
	ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut,
) (*storage.Shard, error) {
	return loadShardWith(ctx, store, chain, to, (*storage.Importer).AddVerified)
}

// loadShardWith is like loadShard, and imports each part with add.
func loadShardWith(
	ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut,
	add func(importer *storage.Importer, number int, part []byte) error,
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
				err = add(importer, missing[0], part)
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

// amender applies mutations to restored states. They get indexes after the cut and bypass the log, which is safe
// because other nodes either receive the state as a snapshot or apply the same mutations.
type amender struct {
	// If set, time replaces the clock, and sum receives each mutation.
	time time.Time
	sum  hash.Hash
}

// apply applies the mutation that rule returns to a state whose cut is at the given index, and reports whether there
// was one.
func (a amender) apply(
	state *storage.Shard, cut uint64, rule func(*storage.View) (record.Mutation, error),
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
	m.Time = cmp.Or(a.time, time.Now()).UnixMicro()
	command := record.Command{Kind: record.KindMutation, Mutation: m}
	if a.sum != nil {
		effects := command
		effects.Mutation.Reads = nil
		encoded, err := effects.AppendBinary(nil)
		if err != nil {
			return false, err
		}
		a.sum.Write(encoded)
	}
	results, err := state.Apply(max(state.AppliedIndex(), cut)+1, state.AppliedTerm(), []record.Command{command})
	if err == nil && results[0].Conflict != nil {
		err = errors.New("a record was changed meanwhile")
	}
	return true, err
}

// amendControl is like [amender.apply] for the control group.
func (r RestoreOptions) amendControl(
	state *storage.Shard, rule func(*storage.View) (record.Mutation, error),
) (bool, error) {
	return r.amender.apply(state, r.Moment.Cut.Shards[0].Index, func(v *storage.View) (record.Mutation, error) {
		m, err := rule(v)
		if !m.IsZero() {
			m.Subject = backup.PlanKey().Subject
		}
		return m, err
	})
}

// dropBatchSize is how many records one mutation of a restore deletes.
const dropBatchSize = 1024

// resetControl applies Drop and Set to the control group. It also drops the schedule, because a trial restore must not
// write to the original's archive or delete from it.
func (r RestoreOptions) resetControl(state *storage.Shard) (err error) {
	for _, table := range r.Drop {
		for more := true; more; {
			more, err = r.amendControl(state, func(v *storage.View) (m record.Mutation, _ error) {
				for found, err := range v.Records(table, record.ControlSlot, record.ControlSlot) {
					if err != nil || len(m.Writes) == dropBatchSize {
						return m, err
					}
					m.Writes = append(m.Writes, record.Write{Key: found.Key})
				}
				return m, nil
			})
			if err != nil {
				return err
			}
		}
	}
	_, err = r.amendControl(state, func(v *storage.View) (m record.Mutation, _ error) {
		m.Writes = []record.Write{{Key: backup.PlanKey()}}
		for _, key := range r.setKeys() {
			old, _, err := v.Get(key)
			if err != nil {
				return m, err
			}
			m.Writes = append(m.Writes, record.Write{Key: key, Version: old.Version + 1, Body: r.Set[key]})
		}
		return m, nil
	})
	return err
}

// setKeys returns the keys of Set in a fixed order.
func (r RestoreOptions) setKeys() []record.Key {
	return slices.SortedFunc(maps.Keys(r.Set), func(a, b record.Key) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Table, b.Table), cmp.Compare(a.Rest, b.Rest))
	})
}

// adopt rewrites the control group for a new cluster of one, and returns the notes to store in the data directory.
func (r RestoreOptions) adopt(
	store *storage.Store, states []*storage.Shard, goal datadir.Restore,
) (notes map[string][]byte, err error) {
	if err := r.resetControl(states[0]); err != nil {
		return nil, err
	}
	self := placement.Node{ID: goal.Self.Node, Incarnation: goal.Self.Incarnation, DataCentre: r.DataCentre, State: placement.Active, Since: time.Now().UTC()}
	self.Addresses.Peer = goal.Self.String() // a placeholder until the node starts and registers its addresses
	_, err = r.amendControl(states[0], func(v *storage.View) (record.Mutation, error) {
		changes, err := control.ResetMembers(v, self, r.Moment.Cut.Version, parentOf(r.Moment))
		if err != nil {
			return record.Mutation{}, err
		}
		return changes.Change, store.Log(0).SetStables(changes.Notes)
	})
	if err != nil {
		return nil, err
	}
	_, err = r.amendControl(states[0], func(v *storage.View) (record.Mutation, error) {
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
		return fmt.Errorf("%w: the cut has no shard with slot %d", objstore.ErrDamaged, subject.Slot())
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

// readInMemory is like readShard with a store in memory. It is for the control group, which holds no patient records.
func readInMemory(ctx context.Context, chain archive.Contents, to archive.ShardCut, read func(*storage.View) error) error {
	store, err := storage.Open("/control", storage.Options{FS: storage.NewMemFS()})
	if err != nil {
		return err
	}
	return errors.Join(readShard(ctx, store, chain, to, read), store.Close())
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
