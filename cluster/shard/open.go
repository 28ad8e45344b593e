package shard

import (
	"context"
	"encoding/binary"

	"github.com/hashicorp/raft"

	"vertebra/consensus"
	"vertebra/storage"
	"vertebra/storage/record"
)

// OpenReplica opens the shard's local state. Call [Replica.Join] next to start raft. leading creates the replica's
// leader jobs, and control is nil except for the control group.
func (s *Shard) OpenReplica(leading func(*Replica) Jobs, control settings) (*Replica, error) {
	h := s.Host
	state, err := h.Store.Replica(storage.ShardID(s.ID), s.Claim().Bounds())
	if err != nil {
		return nil, err
	}
	r := &Replica{Shard: s, Host: h, ID: s.ID, State: state, Server: h.Server, Clock: &h.Clock, settings: control}
	r.Jobs = leading(r)
	r.Ctx, r.end = context.WithCancel(h.Background.Ctx)
	r.Visible.over = r.Ctx.Done()
	r.Feed.Fed.Store(state.AppliedIndex()) // nothing is applied before the group is joined
	if control != nil {
		return r, control.ReloadControl(state)
	}
	if h.ReadLeases.Always || h.ReadLeases.Auto {
		r.Lease.Touched = newSlotTracker(SlotRange{0, record.Slots - 1}) // a merge may add any slot
	}
	return r, h.Workers.Indexer.open(r)
}

// Join starts the replica's raft group. If there is no log, servers is the bootstrap configuration. With no servers,
// the replica waits for a leader to add it.
func (r *Replica) Join(servers []raft.Server) error {
	h := r.Host
	config := consensus.Config{
		Group: uint32(r.ID), ServerID: r.Server, Address: r.Server,
		Log: WatchedLog{h.Store.Log(uint32(r.ID)), r}, Machine: Machine{r}, Bootstrap: servers,
		ElectionTimeout: h.ElectionTimeout, Limits: h.Limits, Logger: h.Log,
		OnLeadership:   func(bool, uint64) { r.AdvanceVisible(); r.Jobs.Wake() },
		OnFailure:      func(err error) { h.Failed(r, err) },
		KeepForArchive: BackupSource{r}.keepForArchive,
		Observers:      h.Counts.observers(r.ID),
		CanCompress:    func() bool { return h.Places.Version() >= VersionCompressed },
	}
	if table := r.Shard.table; table != nil {
		config.Limits = h.Limits.ForGroups(len(table.Shards()))
	}
	if r.State.Bounds().Generation > 0 { // the log may predate a split and write another local replica's slots
		config.InitialState = binary.AppendUvarint(nil, 1)
	}
	group, err := h.Peers.Group(r.ID)
	if err != nil {
		return err
	}
	if group != nil {
		r.Link.Store(group)
		config.Address, config.Transport, config.Peers = string(group.LocalAddr()), link{group, &r.AsLeader.fills}, h.Peers
		config.KeepFrom = r.keepLogFrom
	}
	if r.Lease.Touched != nil {
		config.LogHooks = r.Lease.Touched.Hooks()
	}
	applied := r.State.AppliedIndex()
	opened, err := consensus.Open(config)
	if err != nil {
		if group != nil {
			_ = group.Close()
		}
		return err
	}
	if Asserts && r.Lease.Touched != nil {
		Assert(r.Lease.Touched.all.Load() >= applied, "entries from before the start count as touching every slot")
	}
	r.raft.Store(opened)
	r.AdvanceVisible() // catch up on events from before the group was published
	r.Jobs.Begin()
	return nil
}

// Empty reports whether the replica has neither state nor log, in which case its vote does not count.
func (r *Replica) Empty() bool {
	return r.State.AppliedIndex() == 0 && r.Group() != nil && r.Group().LastIndex() == 0
}

// Close stops the replica. It closes the transport first, because raft's shutdown waits for pending sends.
func (r *Replica) Close() error {
	r.life.Lock()
	r.end()
	r.life.Unlock()
	r.Host.Workers.Indexer.close(r)
	if link := r.Link.Load(); link != nil {
		_ = link.Close()
	}
	var err error
	if g := r.Group(); g != nil {
		err = g.Close(context.Background())
	}
	r.Work.Wait()
	return err
}

// NoReplicaIfClosed converts err to ErrNoReplica if the replica has closed while the node is still running, so that the caller tries
// another replica.
func (r *Replica) NoReplicaIfClosed(err error) error {
	if err != nil && r.Ctx.Err() != nil && r.Host.Background.Ctx.Err() == nil {
		return ErrNoReplica
	}
	return err
}
