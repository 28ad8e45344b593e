package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"vertebra/cluster/backup"
	"vertebra/cluster/base"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/expunge"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/slowlog"
	"vertebra/cluster/transfer"
	"vertebra/storage"
)

// Node is a member of a cluster, with its stores, search index and replicas. It is safe for concurrent use.
//
// A Node starts, connects and closes its parts, each of which owns its state. Its methods fall into four groups:
//
//   - the lifecycle, such as [Node.Ready], [Node.Failed], [Node.Retire] and [Node.Close];
//   - requests, such as [Node.View], [Node.Update] and [Node.Search];
//   - operator commands, such as [Node.Status], [Node.AddNode] and [Node.Check];
//   - access to parts, such as [Node.Backups] and [Node.Jobs].
type Node struct {
	// These fields do not change once Start has returned.
	config    Config
	identity  datadir.Identity
	disk      *diskMonitor
	host      *shard.Host
	table     *shard.Table
	router    *requests.Router
	jobs      *jobs.Supervisor
	control   *control.Control
	dir       *datadir.Dir
	replicas  *replicaSet
	snapshots *transfer.Source
	backups   *backup.Service
	watchdog  *watchdog
	peers     *peerServer
	metrics   *nodeMetrics
	slow      *slowlog.Log

	deferred deferredTasks
	closing  sync.Once
	closeErr error // set within closing
}

// Start opens a node's stores, replays their logs and joins the raft groups. Use [Node.Ready] to wait until the node
// can serve requests. The context limits only the wait for bootstrapping or joining a cluster. The caller must close
// the node.
//
// Start returns [base.ErrDamaged] if data on disk is corrupt. The next start then recovers the data from other nodes,
// if there are any. It returns [base.ErrReverted] once it has given up a directory that is older than another node has
// seen it. The next start then rejoins with an empty one.
func Start(starting context.Context, config Config) (_ *Node, err error) {
	config, err = config.withDefaults()
	if err != nil {
		return nil, err
	}
	n := newNode(config)
	expunger := expunge.New(n.router, config.NodeID, n.dir.HasCopies)
	n.host.Workers.Expunger = expunger
	follow, formats := n.control.Directory.Watch(), n.control.Directory.Watch()
	planned, placed := n.control.Directory.Watch(), n.control.Directory.Watch()
	split, merged := n.table.WatchSplits(), n.table.WatchSplits()
	defer func() {
		if err != nil {
			err = errors.Join(n.dir.WrapIfDamaged(err), n.Close())
		}
	}()
	if n.identity, err = n.dir.Open(); err != nil {
		return nil, err
	}
	mayBootstrap, err := n.dir.MayBootstrap()
	if err != nil {
		return nil, err
	}
	home, err := n.dir.Home()
	if err != nil {
		return nil, err
	}
	err = n.control.Connect(starting, placement.Server(n.identity), home, mayBootstrap, n.finishRestore)
	if err != nil {
		return nil, err
	}
	n.table.InitRoutes(n.BootstrapInfo().Shards)
	defer n.control.ContactPeers()()
	if err := n.replicas.openReplicas(n.control.InitialPlacement()); err != nil {
		return nil, err
	}
	ctx, run := n.host.Background.Ctx, n.host.Background.Run
	run(func() { n.host.Workers.Indexer.Run(ctx) })
	run(func() { n.host.Workers.Indexer.PreloadSketches(ctx) })
	run(func() { n.jobs.CollectLoop(ctx) })
	run(func() { expunger.Run(ctx) })
	run(func() { n.jobs.Backlogs.Run(ctx) })
	run(func() { n.jobs.ReindexLoop(ctx) })
	run(func() { n.jobs.SplitLoop(ctx, planned, merged) })
	run(func() { n.replicas.resizeLoop(ctx, split, placed) })
	run(func() { n.watchdog.run(ctx, n.control.Connections.Gossip) })
	n.dir.StartTasks(formats, n.host.Places.Version)
	n.control.StartLoops()
	run(func() {
		_ = n.trialRestore().Clean() // the next trial restore reports a failure
		n.backups.Run(ctx)
	})
	if config.Network != nil {
		run(func() { refreshLoop(ctx, n.table, n.control.Connections.RefreshLiveness) })
		run(func() { n.table.RenewLeases(ctx) })
		run(func() { logClockFaults(ctx, n.table) })
		run(func() { n.table.WatchLeaders(ctx) })
		run(func() { n.replicas.tidyLoop(ctx, follow) })
	}
	return n, nil
}

// finishRestore turns the shards that the node has restored into replicas of the cluster that has just formed.
func (n *Node) finishRestore(ctx context.Context, share *control.RestoreShare) error {
	return recovery.FinishRestore(ctx, n.config.FS, n.host.Store, n.config.Dir, n.identity, share)
}

// Failed returns a channel that receives the node's first fatal error, such as a failure to write the log or apply an
// entry. The caller should then close the node.
func (n *Node) Failed() <-chan error { return n.control.Failed() }

// BootstrapInfo returns the settings with which the cluster was bootstrapped.
func (n *Node) BootstrapInfo() BootstrapInfo { return n.control.BootstrapInfo() }

// Config returns the configuration with which the node was started, with its defaults filled in.
func (n *Node) Config() Config { return n.config }

// Identity returns the node identity stored in the data directory.
func (n *Node) Identity() datadir.Identity { return n.identity }

// Disk returns the data directory's file system, which encrypts files if the node has keys. Other packages must write
// through it, in a directory listed in Config.ExtraDirs, so that key rotation covers their files.
func (n *Node) Disk() storage.FS { return n.dir.FS() }

// Ready waits until every shard has a serving leader and the local replicas have reached its visible index, or until
// ctx is done. It does not wait for a replica that is still receiving its state, because other nodes serve that shard.
func (n *Node) Ready(ctx context.Context) error {
	for _, s := range n.table.Shards() {
		for {
			err := s.Ready(ctx)
			if err == nil {
				break
			}
			if s.IsRetired() { // start again: the surviving shard may have been checked before the merge
				return n.Ready(ctx)
			}
			if errors.Is(err, base.ErrNoReplica) && ctx.Err() == nil {
				continue // the replica is being replaced
			}
			if ctx.Err() != nil || !errors.Is(err, base.ErrUnavailable) {
				return fmt.Errorf("cluster: shard %d: %w", s.ID, err)
			}
		}
	}
	return nil
}

// AwaitServing waits until a starting node can serve clients: its shards are [Node.Ready], and the cluster version, which
// enables new features, is known. It also waits until the node has caught up as a voter. If ctx expires before that, the
// error wraps [base.ErrCatchingUp], and [Node.CheckReady] reports when the node has caught up.
func (n *Node) AwaitServing(ctx context.Context) error {
	err := n.Ready(ctx)
	if err == nil {
		err = control.AwaitVersions(ctx, n.control)
	}
	return errors.Join(err, n.control.Monitor.AwaitCatchUp(ctx, n.control.StartupStatus))
}

// Retire prepares a node for shutdown while it keeps serving requests, and returns when ctx is done. The node gives up
// its leaderships and read leases, and asks the others not to make it a leader again. The caller must then close it.
func (n *Node) Retire(ctx context.Context) {
	n.watchdog.announceStop()
	control.Retire(ctx, n.control)
}

// Close transfers the node's leaderships, stops its raft groups, flushes the state and closes the stores. Requests in
// progress fail. Later calls return the same result.
//
// Close returns storage.ErrNoSpace if a write is waiting for disk space, in which case the stores stay open until space
// is freed. No acknowledged write depends on it, so the process may exit.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.deferred.close()
		n.control.PrepareShutdown()
		n.replicas.markOpened()
		n.host.Background.End()
		closed := make(chan error, 1)
		go func() {
			_ = n.snapshots.Close() // before the groups, which may be waiting for a transfer
			n.host.Background.Wait()
			errs := []error{n.replicas.close(), n.control.Connections.Close()}
			if n.host.Index != nil {
				errs = append(errs, n.host.Index.Close())
			}
			if n.host.Store != nil {
				errs = append(errs, n.host.Store.Close())
			}
			closed <- errors.Join(errs...)
		}()
		select {
		case n.closeErr = <-closed:
		case <-n.disk.writeAbandoned():
			n.closeErr = fmt.Errorf("cluster: the stores are not closed: %w", storage.ErrNoSpace)
		}
	})
	return n.closeErr
}

// Rejoining returns an error while the node has a new disk and has not yet replaced the votes of its former one.
func (n *Node) Rejoining() error {
	return n.control.Directory.Load().Rejoining(placement.Server(n.identity))
}

// CheckStalled returns an error if the raft loop of a shard that this node leads, or recently led, has been stalled for
// a long time with no disk operation pending. The node should then be restarted.
func (n *Node) CheckStalled() error { return n.watchdog.checkStalled() }

// CheckReady returns the reasons why a running node should not receive clients, or nil. They are those of
// [Node.CheckStalled], [Node.Rejoining] and [control.Monitor.CheckReady].
func (n *Node) CheckReady() error {
	return errors.Join(n.CheckStalled(), n.Rejoining(), n.control.Monitor.CheckReady())
}
