package shard

import (
	"context"
	"encoding/binary"

	"github.com/hashicorp/raft"

	"vertebra/cluster/shard/indexer"
	"vertebra/cluster/shard/pending"
	"vertebra/consensus"
	"vertebra/storage"
)

// OpenReplica opens the shard's local state. Call [Replica.Join] next to start raft. newJobs creates the replica's
// leader jobs, and control is nil except for the control group.
func (s *Shard) OpenReplica(newJobs func(*Replica) Jobs, control settings) (*Replica, error) {
	h := s.Host
	state, err := h.Store.Replica(storage.ShardID(s.ID), s.Claim().Bounds())
	if err != nil {
		return nil, err
	}
	r := newReplica(s, state, control)
	r.Jobs = newJobs(r)
	if h.ReadLeases.Honoured() {
		r.Lease.pending = new(pending.List)
	}
	if control != nil {
		return r, control.ReloadControl(state)
	}
	return r, h.Workers.Indexer.Open(&r.Indexing, indexer.Source{
		ID: storage.ShardID(r.ID), State: state, Ctx: r.Ctx, KeepOpen: r.life.RLocker(), Visible: r.Visible.Load,
		HasAllTerms: func(ctx context.Context) bool { return r.Group() != nil && r.Jobs.HasAllTerms(ctx) },
	})
}

func newReplica(s *Shard, state *storage.Shard, control settings) *Replica {
	ctx, end := context.WithCancel(s.Host.Background.Ctx)
	r := &Replica{
		Shard:    s,
		Host:     s.Host,
		ID:       s.ID,
		Server:   s.Host.Server,
		Clock:    &s.Host.Clock,
		State:    state,
		Visible:  visibleIndex{over: ctx.Done()},
		settings: control,
		Ctx:      ctx,
		end:      end,
	}
	r.Lease.replica = r
	r.AsLeader.Gate.replica = r
	r.AsLeader.Transfers.turn = make(chan struct{}, 1)
	r.feed.fed.Store(state.AppliedIndex()) // nothing is applied before the group is joined
	return r
}

// RestorePending reports whether the replica must fetch a snapshot before it can use its log.
func (r *Replica) RestorePending() (bool, error) {
	return consensus.RestorePending(r.Host.Store.Log(uint32(r.ID)), machine{r})
}

// Go runs task in a goroutine for which Close waits. The task must return once r.Ctx is done.
func (r *Replica) Go(task func()) { r.work.Go(task) }

// Join starts the replica's raft group. If there is no log, servers is the bootstrap configuration. With no servers,
// the replica waits for a leader to add it.
func (r *Replica) Join(servers []raft.Server) error {
	h := r.Host
	config := consensus.Config{
		Group: uint32(r.ID), ServerID: r.Server, Address: r.Server,
		Log: WatchedLog{h.Store.Log(uint32(r.ID)), r}, Machine: machine{r}, Bootstrap: servers,
		ElectionTimeout: h.ElectionTimeout, Limits: h.Limits, Logger: h.Log,
		OnLeadership:   func(bool, uint64) { r.AdvanceVisible(); r.Jobs.Wake() },
		OnFailure:      func(err error) { h.failed(r, err) },
		KeepForArchive: r.keepForArchive,
		NodeGroups:     h.openGroups,
		Observers:      h.Counts.observers(r.ID),
	}
	if r.State.Bounds().Generation > 0 { // the log may predate a split and write another local replica's slots
		config.InitialState = binary.AppendUvarint(nil, 1)
	}
	group, err := h.Peers.Group(r.ID)
	if err != nil {
		return err
	}
	if group != nil {
		h.voter.start()
		r.link.Store(group)
		config.Address, config.Transport, config.Peers = string(group.LocalAddr()), group, h.Peers
		config.KeepFrom, config.KeepForCopy, config.ShortestRTT = r.keepLogFrom, r.keepForCopy, group.ShortestRTT
		config.KeepForAbsent = r.keepForAbsent
	}
	if r.Lease.pending != nil {
		config.LogHooks = r.Lease.pending.Hooks()
	}
	applied := r.State.AppliedIndex()
	opened, err := consensus.Open(config)
	if err != nil {
		if group != nil {
			_ = group.Close()
		}
		return err
	}
	if Asserts && r.Lease.pending != nil {
		Assert(r.Lease.pending.Above(0).ForSubject("") >= applied, "entries from before the start conflict with every read")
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
	r.Host.Workers.Indexer.Close(&r.Indexing)
	if link := r.link.Load(); link != nil {
		_ = link.Close()
	}
	var err error
	if g := r.Group(); g != nil {
		err = g.Close(context.Background())
	}
	r.work.Wait()
	return err
}
