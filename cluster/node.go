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
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/folder"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

// Node is one process of the cluster: its stores, its search index and its
// replicas. Its methods may be called from any goroutine.
type Node struct {
	shard.Host // what its shards know of it
	shard.Table
	jobs.All
	*control.Control
	*holder
	// Backups takes the cluster's backups while this node leads the control group.
	Backups  *backup.Service
	folder   *folder.Folder
	config   Config
	identity folder.Identity
	metrics  *nodeMetrics
	watch    watch
	closing  sync.Once
	closed   error
}

// Start opens a node's stores, replays what they have not yet made durable, and
// joins its groups. It returns as soon as that is done: Ready says when the node
// serves. The context bounds the wait for the others of a cluster that is being
// formed, or for being let in to one. Close it.
//
// ErrDamaged: something on disk is not what was written. Started again, the node gets it
// from the others, where there are any.
func Start(starting context.Context, config Config) (_ *Node, err error) {
	config, err = config.withDefaults()
	if err != nil {
		return nil, err
	}
	n := &Node{config: config}
	n.beginHost()
	n.metrics = newNodeMetrics(n)
	n.watch.begin(n)
	follow, formats := n.Directory.Watch(), n.Directory.Watch()
	planned, placed, split, merged := n.Directory.Watch(), n.Directory.Watch(), n.WatchSplits(), n.WatchSplits()
	defer func() {
		if err != nil {
			err = errors.Join(n.folder.OrDamaged(err), n.Close())
		}
	}()
	if n.identity, err = n.folder.Open(); err != nil {
		return nil, err
	}
	founds, err := n.folder.Founds()
	if err != nil {
		return nil, err
	}
	if err := n.Connect(starting, placement.Server(n.identity), founds); err != nil {
		return nil, err
	}
	n.NewRoutes(&n.Host, n.Formed().Shards)
	defer n.Reach()()
	if err := n.openReplicas(); err != nil {
		return nil, err
	}
	n.Run(func() { n.Indexer.Run(n.Ctx) })
	n.Run(func() { n.CollectLoop(n.Ctx) })
	n.Run(func() { n.ReindexLoop(n.Ctx) })
	n.Run(func() { n.SplitLoop(n.Ctx, planned, merged) })
	n.Run(func() { n.holdLoop(n.Ctx, split, placed) })
	n.Run(func() { n.watch.run(n.Ctx) })
	n.folder.Tend(formats, n.Places.Version)
	n.Tend()
	n.Run(func() { n.Backups.Tend(n.Ctx) })
	if config.Network != nil {
		n.Run(func() { n.pullLoop(n.Ctx) })
		n.Run(func() { n.tidyLoop(n.Ctx, follow) })
	}
	return n, nil
}

// beginHost gives the shards what they need of the node; its identity and the store come when they are known.
func (n *Node) beginHost() {
	c, h := &n.config, &n.Host
	h.DataCentre, h.Started, h.Profiles, h.Queries, h.Log, h.Tracer = c.DataCentre, c.Clock.Now(), c.Profiles, c.Queries, c.Logger, c.Tracer
	h.Clock.Base = c.Clock
	h.Disk = &n.watch
	h.Scheduler = background.New(c.Cores)
	h.Scheduler.SetShare(c.BulkShare)
	h.Scheduler.SetCopyRate(c.CopyBytesPerSecond)
	h.Recalled = c.Recalled
	h.Indexer.Begin(h)
	h.Counts = shard.NewCounts()
	h.Rounds.Host, h.Hedge.Host = h, h
	h.Rounds.Visible = n.visibleOf
	if c.Network != nil {
		h.ReadLeases.Always, h.ReadLeases.Auto = c.ReadLeases, c.AutoLeases
		h.ReadLeases.Begun.Store(c.ReadLeases)
	}
	h.ElectionTimeout, h.Limits = c.ElectionTimeout, c.limits
	h.Ctx, h.Stop = context.WithCancel(faultpoint.With(context.Background(), c.OnFaultPoint))
	n.All = jobs.New(&n.Table, h, c.jobs())
	n.folder = folder.New(h, folder.Config{
		NodeID: c.NodeID, Dir: c.Dir, FS: c.FS, Beside: c.Beside, Keys: c.Keys, EncryptExisting: c.EncryptExisting,
		CacheBytes: c.CacheBytes, MemTableBytes: c.MemTableBytes,
		Alone: c.Network == nil, UnsafeSkipLogSync: c.unsafeSkipLogSync,
		Fail: func(err error) { n.Fail(err) }, AwaitRoom: n.watch.awaitRoom,
	})
	n.holder = &holder{
		folder: n.folder, alone: c.Network == nil, given: c.Notices, copyBytesPerSecond: c.CopyBytesPerSecond, opened: make(chan struct{}),
	}
	n.Control = control.New(h, &n.Table, &n.All, control.Config{
		Version: c.Version, Knows: c.clusterVersion(), Shards: c.Shards, Asked: c.shardsAsked,
		Settings: placement.Settings{Voters: c.Voters, ReadingCentres: c.ReadingCentres, Grace: c.Grace},
		Network:  c.Network, Telling: c.Telling, Follow: c.Follow,
		Load: n.watch.latest, Notices: n.notices, Attend: n.attend, Open: n.openEmpty,
	})
	h.Failed = n.failedGroup
	n.holder.Control = n.Control
	n.Backups = backup.New(n.Control, c.Keys, c.backupPace)
}

// Failed yields the first error after which the node cannot go on: a log that
// cannot be written, a state that cannot be applied to. Close the node then.
func (n *Node) Failed() <-chan error { return n.Control.Failed() }

// Status is the control group's, with how old the last backup is.
func (n *Node) Status(ctx context.Context) (placement.Status, error) {
	status, err := n.Control.Status(ctx)
	if report, unknown := n.Backups.Report(ctx); err == nil && unknown == nil {
		report.Describe(&status)
	}
	return status, err
}

// Identity returns the node that the data folder belongs to.
func (n *Node) Identity() folder.Identity { return n.identity }

// Disk returns the file system that the node's data is on, which encrypts it where there are
// keys. Files that others keep in the data folder belong there, in a folder of
// Config.Beside, so that they are brought to new keys like all others.
func (n *Node) Disk() storage.FS { return n.folder.FS() }

// ReloadKeys reads the keys of what is on disk anew. The newest version encrypts from then
// on, and files of older ones are written anew in the background. Keys that lack a version
// which a file needs are refused, and those that there were stay.
func (n *Node) ReloadKeys(ctx context.Context) error { return n.folder.ReloadKeys(ctx) }

// Encryption says how the node's files are encrypted now.
func (n *Node) Encryption() (folder.EncryptionStatus, error) { return n.folder.Encryption() }

// Shard tells which shard holds a subject.
func (n *Node) Shard(subject record.Subject) ShardID { return n.ShardOf(subject).ID }

// Together reports whether two subjects are in one shard, and this node serves it. A split may end that at any moment.
func (n *Node) Together(a, b record.Subject) bool {
	s := n.ShardOf(a)
	return s == n.ShardOf(b) && s.Serving() != nil
}

// Led says where people are led.
type Led struct {
	// First and Last are the slots of the people.
	First, Last record.Slot
	// GRPC is the address that the leader's node has for clients.
	GRPC string
}

// Leaders returns which people are led in this node's data centre, as far as it knows, in the order of
// their slots. It asks nobody. Writes for the others come here: that takes them no longer, and leadership
// goes to where writes come from, which nobody would see if clients called other data centres. A
// leader that tells no address for clients, or listens at all of its machine's, is left out too.
func (n *Node) Leaders() (all []Led) {
	e := n.Directory.Load()
	for _, s := range n.Shards()[1:] {
		of, placed := e.Placement.Shard(placement.ShardID(s.ID))
		leader, err := placement.ParseServer(s.Leader())
		at, known := e.Node(leader.Node)
		if !placed || err != nil || !known || at.DataCentre != n.config.DataCentre {
			continue
		}
		if at.Addresses.GRPC != "" && !placement.IsEveryHost(at.Addresses.GRPC) {
			all = append(all, Led{record.Slot(of.Low), record.Slot(of.High), at.Addresses.GRPC})
		}
	}
	slices.SortFunc(all, func(a, b Led) int { return int(a.First) - int(b.First) })
	return all
}

// Ready returns nil when every shard has a leader that serves, here or elsewhere, and
// what it showed is visible in the replicas of this node; otherwise it waits for that
// until the context ends. A replica that is still getting its state is not waited for:
// others answer in its place.
func (n *Node) Ready(ctx context.Context) error {
	for _, s := range n.Shards() {
		for {
			err := s.Ready(ctx)
			if err == nil {
				break
			}
			if s.IsRetired() { // the shard that has its slots may have been asked before it did
				return n.Ready(ctx)
			}
			if errors.Is(err, shard.ErrNotHeld) && ctx.Err() == nil {
				continue // the replica is replaced by another
			}
			if ctx.Err() != nil || !errors.Is(err, ErrUnavailable) {
				return fmt.Errorf("cluster: shard %d: %w", s.ID, err)
			}
		}
	}
	return nil
}

// Close hands over what the node leads, leaves the groups, makes the state durable and
// closes the stores. Calls that are under way are answered with an error. Further calls
// return what the first did.
//
// storage.ErrNoSpace: a write waits for room on the disk, and the stores stay open until there is some. Nothing that was
// acknowledged depends on that write, so the process may end.
func (n *Node) Close() error {
	n.closing.Do(func() {
		n.Retire()
		n.openedOnce()
		n.End()
		closed := make(chan error, 1)
		go func() {
			if n.snapshots != nil {
				_ = n.snapshots.Close() // before the groups, which may be waiting for what it sends
			}
			n.Work.Wait()
			var errs []error
			for _, s := range append(n.Retired(), n.Shards()...) {
				if r := s.Held.Load(); r != nil {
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
