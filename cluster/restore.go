package cluster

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
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/folder"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// A restore makes an empty folder the data folder of a new cluster with one node, which others join empty:
//
//  1. note what is under way: no node starts on the folder until it is done
//  2. import the base of each shard, and apply its log up to the cut
//  3. unless it is to be exact, make again what protects people of what came later (Later)
//  4. have the control group know this node alone, under a new cluster id and without a schedule of backups
//  5. begin each shard's log in a new era, above every index that the archive has seen
//  6. take the note away
//
// After a crash the same steps are taken again: parts and entries that are there are kept.

// Restoration says what is restored, and into what.
type Restoration struct {
	Archive *archive.Archive
	Moment  archive.Moment
	// Request identifies the options that selected Moment. folder.UnfinishedRestore returns it to a retry.
	Request string
	// Dir is the data folder, on FS; nil is the machine's. Keys encrypt it, and may be nil.
	Dir  string
	FS   storage.FS
	Keys *sealed.Keyring
	// NodeID and DataCentre are the new node's.
	NodeID, DataCentre string
	// Drop are tables of the control group that are emptied, and Set records of it that are written.
	Drop []record.Table
	Set  map[record.Key][]byte
	// Later is nil for a cluster that is exactly as it was.
	Later *Later
	// Restored is told of each shard that is done, from any goroutine; may be nil.
	Restored func(ShardID)
}

// Restore restores a moment of an archive. What the archive lacks by its listings is found before anything is written.
func Restore(ctx context.Context, r Restoration) (err error) {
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
	store, goal, err := folder.BeginRestore(r.FS, r.Dir, r.Keys, folder.Restore{
		Recovery: folder.Recovery{Self: folder.Identity{Node: r.NodeID}, Era: era}, Of: of,
		Source: folder.RestoreSource{Request: r.Request, Cluster: r.Moment.Backup.Cluster, Time: cut.Time, Later: r.Later != nil},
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
			if states[i], err = loadShard(loadCtx, store, chain, cut.Shards[i]); err == nil && r.Restored != nil {
				r.Restored(ShardID(cut.Shards[i].Shard))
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
	has := holdings{}
	for _, state := range states {
		if err := foundOn(store, state, goal.Self, goal.Era); err != nil {
			return err
		}
		faultpoint.Reach(ctx, faultpoint.RestoreShardFounded)
		has[ShardID(state.ID())] = holding{How: added}
	}
	if notes[holdingsNote], err = json.Marshal(has); err != nil {
		return err
	}
	return goal.End(r.FS, store, r.Dir, notes)
}

// eraAfter returns the first era that neither a cut nor any backup of an archive has seen.
func eraAfter(ctx context.Context, a *archive.Archive, cut archive.Cut) (era uint64, err error) {
	backups, _, err := a.Backups(ctx)
	for _, b := range append(backups, archive.Backup{Cut: cut}) {
		for _, s := range b.Shards {
			era = max(era, s.Index>>eraBits+1)
		}
	}
	return era, err
}

// RestoreBytes returns how much of an archive a restore of a moment reads at most. It fails as Restore does for
// what the archive lacks.
func RestoreBytes(ctx context.Context, a *archive.Archive, m archive.Moment) (bytes int64, err error) {
	chains, err := chainsOf(ctx, a, m, m.Cut.Shards)
	for _, chain := range chains {
		bytes += chain.BaseBytes + chain.LogBytes
	}
	return bytes, err
}

// chainsOf lists the chains of some shards of a moment, and checks that they reach it.
func chainsOf(ctx context.Context, a *archive.Archive, m archive.Moment, shards []archive.ShardCut) (chains []archive.Contents, err error) {
	if m.Cut.Version > shard.VersionNewest {
		return nil, fmt.Errorf("%w: the backup is of cluster version %d, and this build knows %d", archive.ErrNewer, m.Cut.Version, shard.VersionNewest)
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

// loadShard brings a shard of a store to a cut, from wherever an earlier try has left it.
func loadShard(ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut) (*storage.Shard, error) {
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
			if missing = missing[1:]; err != nil {
				return nil, err
			}
		}
		if state, err = importer.Commit(nil); err != nil {
			return nil, err
		}
		faultpoint.Reach(ctx, faultpoint.RestoreBaseImported)
	}
	err = chain.Replay(ctx, to, func(logged []consensus.Logged) error {
		entries, err := backup.Decode(slices.DeleteFunc(slices.Clone(logged), func(l consensus.Logged) bool { return l.Index <= state.AppliedIndex() }))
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

// changeBehind applies what a function makes of a restored state, and reports whether that was anything. It is applied without a
// log, behind the cut: other nodes get this state by a copy.
func changeBehind(state *storage.Shard, cut archive.ShardCut, decide func(*storage.View) (record.Mutation, error)) (bool, error) {
	view, err := state.View(state.AppliedIndex())
	if err != nil {
		return false, err
	}
	defer view.Close()
	m, err := decide(view)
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

// dropsAtOnce is how many records one mutation of a restore deletes.
const dropsAtOnce = 1024

// adopt makes the control group that of the new cluster, and returns what the folder is to note of that.
func (r Restoration) adopt(store *storage.Store, states []*storage.Shard, goal folder.Restore) (notes map[string][]byte, err error) {
	change := func(decide func(*storage.View) (record.Mutation, error)) (bool, error) {
		return changeBehind(states[0], r.Moment.Cut.Shards[0], func(v *storage.View) (record.Mutation, error) {
			m, err := decide(v)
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
					if err != nil || len(m.Writes) == dropsAtOnce {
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
	self.Addresses.Peer = goal.Self.String() // as of a node that stands alone; it tells its addresses when it starts
	_, err = change(func(v *storage.View) (record.Mutation, error) {
		lone, err := control.Forget(v, self, r.Moment.Cut.Version)
		if err != nil {
			return record.Mutation{}, err
		}
		// A copy must neither write to the archive of the cluster that it is of, nor delete from it.
		writes := append(lone.Change.Writes, record.Write{Key: backup.PlanKey()})
		for key, body := range r.Set {
			old, _, failed := v.Get(key)
			writes, err = append(writes, record.Write{Key: key, Version: old.Version + 1, Body: body}), errors.Join(err, failed)
		}
		return record.Mutation{Writes: writes}, errors.Join(err, store.Log(0).SetStables(lone.Notes))
	})
	if err != nil {
		return nil, err
	}
	_, err = change(func(v *storage.View) (record.Mutation, error) {
		lone, err := control.Alone(v, store.Log(0), placement.Server(goal.Self), goal.Cluster, states)
		notes = lone.Notes
		return lone.Change, err
	})
	return notes, err
}

// ReadAsOf has a function read the shard of a subject as it was at a moment of an archive. The shard is restored into a folder
// for that, which is encrypted with the keys, and which the caller makes and removes.
func ReadAsOf(ctx context.Context, a *archive.Archive, m archive.Moment, subject record.Subject, dir string, keys *sealed.Keyring, read func(*storage.View) error) (err error) {
	at := slices.IndexFunc(m.Cut.Shards, func(s archive.ShardCut) bool { return s.Low <= subject.Slot() && subject.Slot() <= s.High })
	if at < 0 {
		return fmt.Errorf("%w: the cut has no shard with slot %d", archive.ErrDamaged, subject.Slot())
	}
	chains, err := chainsOf(ctx, a, m, m.Cut.Shards[at:at+1])
	if err != nil {
		return err
	}
	store, err := storage.Open(dir, storage.Options{FS: sealed.New(storage.MachineFS(), keys, sealed.Options{})})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return readShard(ctx, store, chains[0], m.Cut.Shards[at], read)
}

// readShard loads a shard into a store, and has a function read it.
func readShard(ctx context.Context, store *storage.Store, chain archive.Contents, to archive.ShardCut, read func(*storage.View) error) error {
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
