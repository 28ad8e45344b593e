package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/background"
	"vertebra/cluster/backup"
	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/faultpoint"
	"vertebra/cluster/health"
	"vertebra/cluster/jobs"
	"vertebra/cluster/membership"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/slowlog"
	"vertebra/consensus/transport"
)

// newNode constructs a node's parts, each after those that it depends on. Calls in the other direction go through
// closures, none of which runs before newNode returns.
func newNode(config Config) *Node {
	n := &Node{config: config}
	c := &n.config
	n.disk = newDiskMonitor(c, func() bool { return n.host.Background.Ctx.Err() != nil })
	n.host = newHost(c, n.disk, func(r *shard.Replica, err error) { n.replicas.onGroupFailure(r, err) })
	n.DeclineLeases(c.DeclineLeases)
	n.table = shard.NewTable(n.host)
	n.router = requests.NewRouter(n.table)
	supervisor := jobs.New(n.router, n.host, c.jobs())
	n.jobs = &supervisor
	n.control = control.New(n.host, n.router, n.jobs, n.controlConfig())
	n.host.SetCluster(&n.control.Connections, &n.control.Directory)
	n.dir = datadir.New(n.host, n.dirConfig())
	n.replicas = newReplicaSet(n.table, n.dir, replicaSetConfig{
		standalone:   c.Network == nil,
		directory:    &n.control.Directory,
		open:         n.openReplica,
		firstServers: n.control.FirstServers,
		fail:         n.control.Fail,
	})
	n.snapshots = newSnapshotSource(n.host, n.replicas)
	n.backups = backup.New(n.control, backup.Config{
		Keys: c.Keys, Pace: c.BackupInterval, DataDir: c.Dir, WrapStore: c.WrapArchive,
		TrialRestore: n.trialRestore().Restore,
	})
	n.watchdog = newWatchdog(n.table, n.disk, watchdogConfig{
		nodeID: c.NodeID, cores: c.Cores, coreWait: c.coreWait(), hasCutLink: n.control.Monitor.HasCutLink,
		checkReady: n.CheckReady, roundTrip: n.control.Connections.RoundTrip,
		shortestRoundTrip: n.control.Connections.ShortestRoundTrip, coresAreBusy: c.CoresAreBusy,
		localViews: n.router.LocalViews,
	})
	n.slow = slowlog.New(c.NodeID, n.host.RemoteRoundTrip)
	n.peers = newPeerServer(n.router, n.replicas, newForwardedQueue(n.host, c), peerHandlers{
		clock:       n.control.HandleClock,
		control:     n.control.HandleRPC,
		backup:      n.backups.Handle,
		outbox:      n.jobs.HandleOutbox,
		drainOutbox: n.jobs.HandleDrainOutbox,
		drainTimers: n.jobs.HandleDrainTimers,
		snapshot:    n.snapshots.Serve,
		ready:       n.Ready,
		slow:        n.slow,
	})
	n.metrics = newNodeMetrics(n.table, metricSources{
		watchdog:    n.watchdog,
		directory:   &n.control.Directory,
		connections: &n.control.Connections,
		encryption:  n.dir.Encryption,
		collectors: slices.Concat(n.host.Counts.Collectors(), n.router.Collectors(), n.dir.Collectors(),
			control.Collectors(n.control),
			[]prometheus.Collector{n.jobs.Collector(), n.backups, n.watchdog.handOvers, newBackgroundMetrics(n.host)}),
	})
	return n
}

func newHost(c *Config, disk shard.Disk, failed func(*shard.Replica, error)) *shard.Host {
	scheduler := background.New(c.Cores)
	scheduler.SetShare(c.BulkShare)
	scheduler.SetCopyRate(c.CopyBytesPerSecond)
	return shard.NewHost(faultpoint.With(context.Background(), c.OnFaultPoint), shard.HostConfig{
		DataCentre:      c.DataCentre,
		Profiles:        c.Profiles,
		Queries:         c.Queries,
		RecallIndex:     c.RecallIndex,
		Log:             c.Logger,
		Tracer:          c.Tracer,
		Clock:           c.Clock,
		Disk:            disk,
		Scheduler:       scheduler,
		ElectionTimeout: c.ElectionTimeout,
		Limits:          c.RaftLimits,
		ReadLeases:      c.Network != nil && c.ReadLeases,
		Machine:         c.Machine,
		Failed:          failed,
	})
}

func (n *Node) controlConfig() control.Config {
	c := &n.config
	return control.Config{
		Version:     c.Version,
		Knows:       c.clusterVersion(),
		HoldVersion: c.HoldVersion,
		Shards:      c.Shards,
		Asked:       c.shardsAsked,
		Settings:    placement.Settings{Voters: c.Voters, ReadingCentres: c.ReadingCentres, Grace: c.Grace},
		Network:     c.Network,
		Exchange:    c.Exchange,
		Follow:      c.Follow,
		Stalled:     n.disk.stalledFor,
		Notices:     n.notices,
		Room:        n.disk.room,

		// Without leases a write does not wait for the farthest replica, as the planner's costs assume.
		SpreadLeaders: c.SpreadLeaders || !c.ReadLeases,

		SetAside: func(reason string) error { return n.dir.SetAside(reason) },

		Load: func() membership.Load { return n.watchdog.latest() },
		Open: func(ctx context.Context, req control.OpenRequest) error { return n.replicas.openEmpty(ctx, req) },

		ConfigureTransport: func(c *transport.Config) { n.peers.configureTransport(c) },
	}
}

func (n *Node) dirConfig() datadir.Config {
	c := &n.config
	return datadir.Config{
		NodeID:            c.NodeID,
		Dir:               c.Dir,
		FS:                c.FS,
		Beside:            c.ExtraDirs,
		Keys:              c.Keys,
		EncryptExisting:   c.EncryptExisting,
		CacheBytes:        c.CacheBytes,
		MemTableBytes:     c.MemTableBytes,
		Standalone:        c.Network == nil,
		UnsafeSkipLogSync: c.unsafeSkipLogSync,
		Fail:              n.control.Fail,
		WaitForSpace:      n.disk.awaitSpace,
	}
}

// trialRestore configures the trial restores with which the node verifies backups.
func (n *Node) trialRestore() recovery.Trial {
	c := &n.config
	return recovery.Trial{
		NodeID: c.NodeID, Dir: c.Dir, FS: c.FS, Keys: c.Keys,
		Thresholds: health.DiskThresholds{Floor: c.DiskFloorBytes}, WaitForSpace: n.disk.awaitSpace,
	}
}

// openReplica opens a shard's local state with its jobs. The control group's replica also feeds the control plane.
func (n *Node) openReplica(s *shard.Shard) (*shard.Replica, error) {
	if s.ID == 0 {
		return s.OpenReplica(n.jobs.Begin, n.control)
	}
	return s.OpenReplica(n.jobs.Begin, nil)
}

// notices returns the problems from [Config.Notices] and those about deliveries, logs, garbage, clocks and diverged
// replicas.
func (n *Node) notices() (notices []placement.Problem) {
	if n.config.Notices != nil {
		notices = n.config.Notices()
	}
	for _, text := range n.jobs.Backlogs.DeliveryNotes() {
		notices = append(notices, placement.Problem{Severity: placement.Note, Text: text})
	}
	return slices.Concat(notices, n.logNotices(), n.jobs.CollectionNotices(), clockNotices(n.table),
		n.dir.DivergedCopies(), n.control.Disputes())
}

// logNotices returns a note for each reason why the node has given up the log for an absent member of some shards.
func (n *Node) logNotices() (notices []placement.Problem) {
	shards := map[shard.LogShortfall][]placement.ShardID{}
	for _, s := range n.table.Shards() {
		if r := s.Local(); r != nil && r.LogShortfall() != "" {
			shards[r.LogShortfall()] = append(shards[r.LogShortfall()], placement.ShardID(s.ID))
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(shards)) {
		notices = append(notices, placement.Problem{Severity: placement.Note, Shards: shards[reason], Text: fmt.Sprintf(
			"it has given up log that an absent replica has missed, because %s: that replica may need a copy", reason)})
	}
	return notices
}

// Backups returns the service that takes the cluster's backups while this node leads the control group.
func (n *Node) Backups() *backup.Service { return n.backups }

// Control returns the control plane, which knows the cluster's nodes, data centres, placement and version.
func (n *Node) Control() *control.Control { return n.control }

// Jobs returns the supervisor of timers and event delivery, which also lists and resends dead letters.
func (n *Node) Jobs() *jobs.Supervisor { return n.jobs }

// Table returns the routing table, which leads to individual shards and their local replicas.
func (n *Node) Table() *shard.Table { return n.table }

// Router returns the router that serves the node's views, transactions and searches.
func (n *Node) Router() *requests.Router { return n.router }

// Host returns the resources that the node's shards share, such as its stores and its peer transport.
func (n *Node) Host() *shard.Host { return n.host }

// Scheduler returns the scheduler that paces all of the node's background work.
func (n *Node) Scheduler() *background.Scheduler { return n.host.Workers.Scheduler }
