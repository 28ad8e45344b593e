package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"vertebra/cluster/datadir"
	"vertebra/cluster/shard"
)

// Tests that start nodes are in package cluster_test, because their fixture imports this package. This file gives them
// the private state that they inspect or disturb.

var (
	ClusterVersion = Config.clusterVersion
	JobsConfig     = Config.jobs
	ProcessorTime  = processorTime
)

func SetSkipLogSync(c *Config, skip bool)                       { c.unsafeSkipLogSync = skip }
func SetLatencyThresholds(c *Config, t shard.LatencyThresholds) { c.pace = t }
func DataDir(n *Node) *datadir.Folder                           { return n.folder }

// Opening and erasing replicas.

var (
	Erase          = (*Node).erase
	EraseEnded     = (*Node).eraseEnded
	Holdings       = (*Node).holdings
	Notices        = (*Node).notices
	OnGroupFailure = (*Node).onGroupFailure
	OpenEmpty      = (*Node).openEmpty
	OpenReplica    = (*Node).openReplica
	SaveHolding    = (*Node).saveHolding
)

// ReplicasLock returns the lock that a node holds to open or erase a replica.
func ReplicasLock(n *Node) sync.Locker { return &n.holder.mu }

// The watchdog.

var (
	ErrFull        = errFull
	ErrRaftStalled = errRaftStalled
)

func IsSlow(n *Node) bool       { return n.watch.slow.Load() }
func IsReadOnly(n *Node) bool   { return n.watch.readOnly.Load() }
func IsOutOfSpace(n *Node) bool { return n.watch.outOfSpace.Load() }

// Quarantine quarantines a node for an hour, as if its disk had been slow.
func Quarantine(n *Node) {
	n.watch.mu.Lock()
	defer n.watch.mu.Unlock()
	n.watch.pacer.Quarantined, n.watch.pacer.Until = shard.SlowAppend, time.Now().Add(time.Hour)
}

// SetDiskFull marks a node's disk as full until the watchdog's next check.
func SetDiskFull(n *Node) {
	n.watch.mu.Lock()
	defer n.watch.mu.Unlock()
	n.watch.room.Full = true
}

func IsDiskFull(n *Node) bool {
	n.watch.mu.Lock()
	defer n.watch.mu.Unlock()
	return n.watch.room.Full
}

// FullDiskWatchdog returns a watchdog that does not run, so that its disk stays full.
func FullDiskWatchdog() *watchdog { return &watchdog{room: shard.DiskState{Full: true}} }

// AwaitSpace waits for disk space as a node with this configuration would, without starting one.
func AwaitSpace(ctx context.Context, config Config) {
	n := &Node{
		config: config,
		Host:   shard.Host{Log: slog.New(slog.DiscardHandler), Background: shard.Background{Ctx: ctx}},
	}
	n.watch.begin(n)
	n.watch.awaitSpace()
}
