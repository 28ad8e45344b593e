package cluster

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"vertebra/cluster/datadir"
	"vertebra/cluster/health"
	"vertebra/cluster/shard"
)

// Tests that start nodes are in package cluster_test, because their fixture imports this package. This file gives them
// the private state that they inspect or disturb.

var (
	ClusterVersion = Config.clusterVersion
	JobsConfig     = Config.jobs
	ProcessorTime  = processorTime
)

func SetSkipLogSync(c *Config, skip bool)                        { c.unsafeSkipLogSync = skip }
func SetLatencyThresholds(c *Config, t health.LatencyThresholds) { c.pace = t }
func DataDir(n *Node) *datadir.Dir                               { return n.dir }

// Opening and erasing replicas.

var (
	Erase          = (*replicaSet).erase
	EraseEnded     = (*replicaSet).eraseEnded
	FinishErase    = (*replicaSet).finishErase
	Holdings       = (*replicaSet).holdings
	Notices        = (*Node).notices
	OnGroupFailure = (*replicaSet).onGroupFailure
	OpenEmpty      = (*replicaSet).openEmpty
	OpenReplica    = (*Node).openReplica
	SaveHolding    = (*replicaSet).saveHolding
)

func Replicas(n *Node) *replicaSet { return n.replicas }

// ReplicasLock returns the lock that a node holds to open or erase a replica.
func ReplicasLock(n *Node) sync.Locker { return &n.replicas.mu }

// The watchdog.

var (
	ErrFull        = errFull
	ErrRaftStalled = errRaftStalled
)

func IsSlow(n *Node) bool       { return n.watchdog.isSlow() }
func IsReadOnly(n *Node) bool   { return n.disk.readOnly.Load() }
func IsOutOfSpace(n *Node) bool { return n.disk.outOfSpace.Load() }

// Saturate makes a node report saturated cores from now on.
func Saturate(n *Node) { n.disk.contention.saturatedFor.Store(math.MaxInt32) }

// Quarantine quarantines a node for an hour, as if its disk had been slow.
func Quarantine(n *Node) {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	n.disk.detector.Quarantine.Cause, n.disk.detector.Quarantine.Until = health.SlowAppend, time.Now().Add(time.Hour)
}

// SetDiskFull marks a node's disk as full until the watchdog's next check.
func SetDiskFull(n *Node) {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	n.disk.state.Full = true
}

func IsDiskFull(n *Node) bool {
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	return n.disk.state.Full
}

// FullDisk returns a disk monitor without a watchdog, so that its disk stays full.
func FullDisk() shard.Disk { return &diskMonitor{state: health.DiskState{Full: true}} }

// AwaitSpace waits for disk space as a node with this configuration would, without starting one.
func AwaitSpace(ctx context.Context, config Config) {
	config.Logger = slog.New(slog.DiscardHandler)
	newDiskMonitor(&config, func() bool { return ctx.Err() != nil }).awaitSpace()
}

// Kill closes a node at once. Close would first wait for its leases to expire.
func Kill(n *Node) {
	n.closing.Do(func() {
		n.deferred.close()
		n.host.Background.End()
		_ = n.snapshots.Close()
		n.host.Background.Wait()
		peers := &n.control.Connections
		go peers.Gossip.Close() // takes up to two seconds
		n.closeErr = errors.Join(n.replicas.close(), peers.Transport.Close(), n.host.Index.Close(), n.host.Store.Close())
	})
}
