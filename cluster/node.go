package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"vertebra/cluster/background"
	"vertebra/cluster/backup"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/health"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Node is a member of a cluster, with its stores, search index and replicas. It is safe for concurrent use.
type Node struct {
	shard.Host // the resources shared by all shards
	shard.Table
	jobs.Supervisor
	*control.Control
	control.Operator
	control.Sizing
	control.Comparer
	*holder
	// Backups takes the cluster's backups while this node leads the control group.
	Backups  *backup.Service
	folder   *datadir.Folder
	config   Config
	identity datadir.Identity
	metrics  *nodeMetrics
	watch    watchdog
	closing  sync.Once
	closed   error
}

// Start opens a node's stores, replays their logs and joins the raft groups. Use [Node.Ready] to wait until the node
// can serve requests. The context limits only the wait for bootstrapping or joining a cluster. The caller must close
// the node.
//
// Start returns [ErrDamaged] if data on disk is corrupt. The next start then recovers the data from other nodes, if
// there are any.
func Start(starting context.Context, config Config) (_ *Node, err error) {
	config, err = config.withDefaults()
	if err != nil {
		return nil, err
	}
	n := &Node{config: config}
	n.initHost()
	n.metrics = newNodeMetrics(n)
	n.watch.begin(n)
	follow, formats := n.Directory.Watch(), n.Directory.Watch()
	planned, placed, split, merged := n.Directory.Watch(), n.Directory.Watch(), n.WatchSplits(), n.WatchSplits()
	defer func() {
		if err != nil {
			err = errors.Join(n.folder.WrapIfDamaged(err), n.Close())
		}
	}()
	if n.identity, err = n.folder.Open(); err != nil {
		return nil, err
	}
	founds, err := n.folder.MayBootstrap()
	if err != nil {
		return nil, err
	}
	if err := n.Connect(starting, placement.Server(n.identity), founds); err != nil {
		return nil, err
	}
	n.InitRoutes(&n.Host, n.BootstrapInfo().Shards)
	defer n.ContactPeers()()
	if err := n.openReplicas(); err != nil {
		return nil, err
	}
	n.Background.Run(func() { n.Workers.Indexer.Run(n.Background.Ctx) })
	n.Background.Run(func() { n.CollectLoop(n.Background.Ctx) })
	n.Background.Run(func() { n.Backlogs.Run(n.Background.Ctx) })
	n.Background.Run(func() { n.ReindexLoop(n.Background.Ctx) })
	n.Background.Run(func() { n.SplitLoop(n.Background.Ctx, planned, merged) })
	n.Background.Run(func() { n.resizeLoop(n.Background.Ctx, split, placed) })
	n.Background.Run(func() { n.watch.run(n.Background.Ctx) })
	n.folder.StartTasks(formats, n.Places.Version)
	n.StartLoops()
	n.Background.Run(func() {
		_ = n.trialRestore().Clean() // the next trial restore reports a failure
		n.Backups.Run(n.Background.Ctx)
	})
	if config.Network != nil {
		n.Background.Run(func() { n.pullLoop(n.Background.Ctx) })
		n.Background.Run(func() { n.tidyLoop(n.Background.Ctx, follow) })
	}
	return n, nil
}

// initHost initialises the node's components. The identity and the store are set when the data directory is opened.
func (n *Node) initHost() {
	c, h := &n.config, &n.Host
	h.DataCentre, h.Started, h.Profiles, h.Queries, h.Log, h.Tracer = c.DataCentre, c.Clock.Now(), c.Profiles, c.Queries, c.Logger, c.Tracer
	h.Clock.Base = c.Clock
	h.Disk = &n.watch
	h.Workers.Scheduler = background.New(c.Cores)
	h.Workers.Scheduler.SetShare(c.BulkShare)
	h.Workers.Scheduler.SetCopyRate(c.CopyBytesPerSecond)
	h.Workers.Recalled = c.RecallIndex
	h.Workers.Indexer.Begin(h)
	h.Counts = shard.NewMetrics()
	h.Rounds.Host, h.Hedge.Host = h, h
	h.Rounds.Visible = n.visibleOf
	if c.Network != nil {
		h.ReadLeases.Always, h.ReadLeases.Auto = c.ReadLeases, c.AutoLeases
		h.ReadLeases.Begun.Store(c.ReadLeases)
	}
	h.ElectionTimeout, h.Limits = c.ElectionTimeout, c.RaftLimits
	h.Background.Ctx, h.Background.Stop = context.WithCancel(faultpoint.With(context.Background(), c.OnFaultPoint))
	n.Supervisor = jobs.New(&n.Table, h, c.jobs())
	n.folder = datadir.New(h, datadir.Config{
		NodeID: c.NodeID, Dir: c.Dir, FS: c.FS, Beside: c.ExtraDirs, Keys: c.Keys, EncryptExisting: c.EncryptExisting,
		CacheBytes: c.CacheBytes, MemTableBytes: c.MemTableBytes,
		Standalone: c.Network == nil, UnsafeSkipLogSync: c.unsafeSkipLogSync,
		Fail: func(err error) { n.Fail(err) }, WaitForSpace: n.watch.awaitSpace,
	})
	n.holder = &holder{
		folder: n.folder, standalone: c.Network == nil, externalNotices: c.Notices, copyBytesPerSecond: c.CopyBytesPerSecond, opened: make(chan struct{}),
	}
	n.Control = control.New(h, &n.Table, &n.Supervisor, control.Config{
		Version: c.Version, Knows: c.clusterVersion(), HoldVersion: c.HoldVersion, Shards: c.Shards, Asked: c.shardsAsked,
		Settings: placement.Settings{Voters: c.Voters, ReadingCentres: c.ReadingCentres, Grace: c.Grace},
		Network:  c.Network, Exchange: c.Exchange, Follow: c.Follow,
		Load: n.watch.latest, Stalled: n.watch.stalledFor, Notices: n.notices, ConfigureTransport: n.configureTransport, Open: n.openEmpty,
	})
	n.Operator, n.Sizing, n.Comparer = n.Control.Operator, n.Control.Sizing, n.Control.Comparer
	h.Failed = n.onGroupFailure
	n.holder.control = n.Control
	n.Backups = backup.New(n.Control, backup.Config{
		Keys: c.Keys, Pace: c.BackupInterval, DataDir: c.Dir, WrapStore: c.WrapArchive,
		TrialRestore: n.trialRestore().Restore,
	})
}

// trialRestore configures the trial restores with which the node verifies backups.
func (n *Node) trialRestore() recovery.Trial {
	c := &n.config
	return recovery.Trial{
		NodeID: c.NodeID, Dir: c.Dir, FS: c.FS, Keys: c.Keys,
		Thresholds: shard.DiskThresholds{Floor: c.DiskFloorBytes}, WaitForSpace: n.watch.awaitSpace,
	}
}

// Failed returns a channel that receives the node's first fatal error, such as a failure to write the log or apply an
// entry. The caller should then close the node.
func (n *Node) Failed() <-chan error { return n.Control.Failed() }

// Status returns the cluster status, including the age of the last backup.
func (n *Node) Status(ctx context.Context) (placement.Status, error) {
	status, err := n.Control.Operator.Status(ctx)
	if report, unknown := n.Backups.Report(ctx); err == nil && unknown == nil {
		report.Describe(&status)
	}
	return status, err
}

// Config returns the configuration with which the node was started, with its defaults filled in.
func (n *Node) Config() Config { return n.config }

// Identity returns the node identity stored in the data directory.
func (n *Node) Identity() datadir.Identity { return n.identity }

// Disk returns the data directory's file system, which encrypts files if the node has keys. Other packages must write
// through it, in a directory listed in Config.ExtraDirs, so that key rotation covers their files.
func (n *Node) Disk() storage.FS { return n.folder.FS() }

// ReloadKeys reloads the encryption keys. New files use the newest version, and older files are re-encrypted in the
// background. If a version that a file needs is missing, it returns an error and keeps the current keys.
func (n *Node) ReloadKeys(ctx context.Context) error { return n.folder.ReloadKeys(ctx) }

// Encryption returns the encryption status of the node's files.
func (n *Node) Encryption() (datadir.EncryptionStatus, error) { return n.folder.Encryption() }

// Shard returns the ID of the shard that holds a subject.
func (n *Node) Shard(subject record.Subject) ShardID { return n.ShardOf(subject).ID }

// SameShard reports whether two subjects are in the same shard and this node serves it. A split may change that at any
// time.
func (n *Node) SameShard(a, b record.Subject) bool {
	s := n.ShardOf(a)
	return s == n.ShardOf(b) && s.Serving() != nil
}

// LeaderRange maps a range of slots to the address of its leader.
type LeaderRange struct {
	// First and Last are the inclusive bounds of the range.
	First, Last record.Slot
	// GRPC is the leader's address for clients.
	GRPC string
}

// Leaders returns the slot ranges led in this node's data centre, in slot order, from local knowledge only. It omits
// leaders that advertise no client address or a wildcard one.
//
// Clients send writes for other ranges to this node. Forwarding them is no slower, and it shows the leader which data
// centre they come from, so that leadership can move there.
func (n *Node) Leaders() (all []LeaderRange) {
	e := n.Directory.Load()
	for _, s := range n.Shards()[1:] {
		of, placed := e.Placement.Shard(placement.ShardID(s.ID))
		leader, err := placement.ParseServer(s.Leader())
		at, known := e.Node(leader.Node)
		if !placed || err != nil || !known || at.DataCentre != n.config.DataCentre {
			continue
		}
		if at.Addresses.GRPC != "" && !placement.IsWildcardAddress(at.Addresses.GRPC) {
			all = append(all, LeaderRange{record.Slot(of.Low), record.Slot(of.High), at.Addresses.GRPC})
		}
	}
	slices.SortFunc(all, func(a, b LeaderRange) int { return int(a.First) - int(b.First) })
	return all
}

// Ready waits until every shard has a serving leader and the local replicas have reached its visible index, or until
// ctx is done. It does not wait for a replica that is still receiving its state, because other nodes serve that shard.
func (n *Node) Ready(ctx context.Context) error {
	for _, s := range n.Shards() {
		for {
			err := s.Ready(ctx)
			if err == nil {
				break
			}
			if s.IsRetired() { // start again: the surviving shard may have been checked before the merge
				return n.Ready(ctx)
			}
			if errors.Is(err, shard.ErrNoReplica) && ctx.Err() == nil {
				continue // the replica is being replaced
			}
			if ctx.Err() != nil || !errors.Is(err, ErrUnavailable) {
				return fmt.Errorf("cluster: shard %d: %w", s.ID, err)
			}
		}
	}
	return nil
}

// AwaitServing waits until a starting node can serve clients: its shards are [Node.Ready], and the cluster version, which
// enables the services, is known. It also waits until the node has caught up as a voter. If ctx expires before that, the
// error wraps [ErrCatchingUp], and Monitor.CheckReady reports when the node has caught up.
func AwaitServing(ctx context.Context, n *Node) error {
	err := n.Ready(ctx)
	if err == nil {
		err = control.AwaitVersions(ctx, n.Control)
	}
	return errors.Join(err, n.Monitor.AwaitCatchUp(ctx, n.Operator.Status))
}

// ErrCatchingUp means that a starting node does not yet store what its shards have committed.
var ErrCatchingUp = health.ErrCatchingUp

// Retire prepares a node for shutdown while it keeps serving requests, and returns when ctx is done. The node gives up
// its leaderships and read leases, and asks the others not to make it a leader again. The caller must then close it.
func Retire(ctx context.Context, n *Node) {
	n.watch.stopping.Store(true)
	control.Retire(ctx, n.Control)
}

// Close transfers the node's leaderships, stops its raft groups, flushes the state and closes the stores. Requests in
// progress fail. Later calls return the same result.
//
// Close returns storage.ErrNoSpace if a write is waiting for disk space, in which case the stores stay open until space
// is freed. No acknowledged write depends on it, so the process may exit.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.PrepareShutdown()
		n.markOpened()
		n.Background.End()
		closed := make(chan error, 1)
		go func() {
			if n.snapshots != nil {
				_ = n.snapshots.Close() // before the groups, which may be waiting for a transfer
			}
			n.Background.Work.Wait()
			var errs []error
			for _, s := range append(n.Retired(), n.Shards()...) {
				if r := s.Local.Load(); r != nil {
					errs = append(errs, r.Close())
				}
			}
			errs = append(errs, n.Connections.Close())
			if n.Index != nil {
				errs = append(errs, n.Index.Close())
			}
			if n.Store != nil {
				errs = append(errs, n.Store.Close())
			}
			closed <- errors.Join(errs...)
		}()
		select {
		case n.closed = <-closed:
		case <-n.watch.abandoned.Done():
			n.closed = fmt.Errorf("cluster: the stores are not closed: %w", storage.ErrNoSpace)
		}
	})
	return n.closed
}

// Rejoining returns an error while the node has a new disk and has not yet replaced the votes of its former one.
func (n *Node) Rejoining() error { return n.Directory.Load().Rejoining(placement.Server(n.identity)) }
