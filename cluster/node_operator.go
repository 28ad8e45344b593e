package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// The methods in this file serve operators and the sandbox.

// Status returns the cluster status, including the age of the last backup.
func (n *Node) Status(ctx context.Context) (placement.Status, error) {
	return n.withBackups(ctx, n.control.Status)
}

// StatusWithoutProbes is like Status, but does not measure the bandwidth of links, and so reports no narrow ones.
func (n *Node) StatusWithoutProbes(ctx context.Context) (placement.Status, error) {
	return n.withBackups(ctx, n.control.StartupStatus)
}

func (n *Node) withBackups(
	ctx context.Context, describe func(context.Context) (placement.Status, error),
) (placement.Status, error) {
	status, err := describe(ctx)
	if report, unknown := n.backups.Report(ctx); err == nil && unknown == nil {
		report.Describe(&status)
	}
	return status, err
}

// Explain returns a subject's shard and the route that requests take to it from this node.
func (n *Node) Explain(ctx context.Context, subject record.Subject) (placement.Route, error) {
	return n.control.Explain(ctx, subject)
}

// Preview returns the expected result of a change, or the reason for rejecting it, without making the change.
func (n *Node) Preview(intent placement.Intent) (placement.Forecast, error) {
	return n.control.Preview(intent)
}

// AddNode makes a joining or draining node active.
func (n *Node) AddNode(ctx context.Context, id string) error {
	return n.control.Operator.AddNode(ctx, id)
}

// DrainNode starts moving all replicas off a node.
func (n *Node) DrainNode(ctx context.Context, id string) error {
	return n.control.Operator.DrainNode(ctx, id)
}

// RemoveNode removes a fully drained node or, if lost is true, an unreachable one.
func (n *Node) RemoveNode(ctx context.Context, id string, lost bool) error {
	return n.control.Operator.RemoveNode(ctx, id, lost)
}

// MoveReplica starts a move. If to is empty it only removes a replica; if from is empty it only adds one.
func (n *Node) MoveReplica(ctx context.Context, id placement.ShardID, from, to string) (placement.Move, error) {
	return n.control.Operator.MoveReplica(ctx, id, from, to)
}

// CancelMove gives up the move of a shard that [Node.MoveReplica] has started, and returns it.
func (n *Node) CancelMove(ctx context.Context, id placement.ShardID) (placement.Move, error) {
	return n.control.Operator.CancelMove(ctx, id)
}

// TransferLeader transfers a shard's leadership to another voter.
func (n *Node) TransferLeader(ctx context.Context, id placement.ShardID, to string) error {
	return n.control.Operator.TransferLeader(ctx, id, to)
}

// SetReplicas sets the number of voters for each shard; see [control.Sizing.SetReplicas].
func (n *Node) SetReplicas(ctx context.Context, voters int, force bool) error {
	return n.control.Sizing.SetReplicas(ctx, voters, force)
}

// SetAutoSplit enables or disables automatic splits.
func (n *Node) SetAutoSplit(ctx context.Context, on bool) error {
	return n.control.Sizing.SetAutoSplit(ctx, on)
}

// SplitShard starts splitting a shard.
func (n *Node) SplitShard(ctx context.Context, id placement.ShardID) (placement.Split, error) {
	return n.control.Sizing.SplitShard(ctx, id)
}

// MergeShards starts merging two adjacent shards.
func (n *Node) MergeShards(ctx context.Context, a, b placement.ShardID) (placement.Merge, error) {
	return n.control.Sizing.MergeShards(ctx, a, b)
}

// CompareReplicas checks that the replicas of each shard hold the same data, and reports its progress.
func (n *Node) CompareReplicas(ctx context.Context, report func(Comparison)) error {
	return n.control.Comparer.CompareReplicas(ctx, report)
}

// RotateGossipKeys replaces the gossip keys. It does nothing on a standalone node.
func (n *Node) RotateGossipKeys(keys [][]byte) error { return n.control.RotateGossipKeys(keys) }

// ReloadKeys reloads the encryption keys. New files use the newest version, and older files are re-encrypted in the
// background. If a version that a file needs is missing, it returns an error and keeps the current keys.
func (n *Node) ReloadKeys(ctx context.Context) error { return n.dir.ReloadKeys(ctx) }

// Encryption returns the encryption status of the node's files.
func (n *Node) Encryption() (datadir.EncryptionStatus, error) { return n.dir.Encryption() }

// SetCopyRate changes [Config.CopyBytesPerSecond], including for transfers in progress.
func (n *Node) SetCopyRate(bytesPerSecond int64) { n.Scheduler().SetCopyRate(bytesPerSecond) }

// DeclineLeases sets whether the node holds no read lease, even as a leader. Its linearizable reads then confirm the
// leader, and writes stop waiting for it within [LeaseDuration]. It still grants and honours other nodes' leases.
func (n *Node) DeclineLeases(decline bool) { n.host.ReadLeases.Decline(decline) }

// AdvanceClock moves the sandbox's clock forward, and waits for the timers that become due and for their events.
func (n *Node) AdvanceClock(ctx context.Context, by time.Duration) error {
	return n.control.AdvanceClock(ctx, by)
}

// ResetClock undoes [Node.AdvanceClock]. [Node.Wipe] must follow, because only it resets the shards' timestamps.
func (n *Node) ResetClock(ctx context.Context) error { return n.control.ResetClock(ctx) }

// Wipe deletes all of the sandbox's data except the tables in keep. It first waits for the events that are being
// delivered, which would otherwise arrive in the emptied mailboxes.
func (n *Node) Wipe(ctx context.Context, keep ...record.Table) error {
	delivering, cancel := context.WithTimeout(ctx, shard.LeaderTimeout)
	defer cancel()
	_ = n.jobs.WaitDelivered(delivering) // a wipe must also clear an event that cannot be delivered
	return n.control.Wipe(ctx, keep...)
}

// RunTimers waits until the timers that are due have run on every shard; see [jobs.Supervisor.RunTimers].
func (n *Node) RunTimers(ctx context.Context) error { return n.jobs.RunTimers(ctx) }

// Settle waits until all writes acknowledged so far are visible on every live node.
func (n *Node) Settle(ctx context.Context) error {
	if err := n.Ready(ctx); err != nil {
		return err
	}
	for _, at := range n.control.Directory.Load().Nodes {
		server := at.Server().String()
		if server == n.host.Server || !n.host.Peers.Alive(at.Server()) {
			continue
		}
		if _, err := n.host.CallAt(ctx, server, rpc.CallSettle, binary.AppendUvarint(nil, 0)); err != nil {
			return errors.Join(base.Retry(base.ErrUnavailable, time.Second), err)
		}
	}
	return nil
}
