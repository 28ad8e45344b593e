package faults

import (
	"context"
	"errors"
	"os"
	"time"
)

// isWhole reports whether every shard has all its voters and no replica is moving. Settled alone is not enough: a node
// that has not yet learnt of the last replacement plans no moves, because it expects the old node to return.
func (l *Lab) isWhole(ctx context.Context) bool {
	status, err := l.Status(ctx)
	return err == nil && status.Healthy && status.Settled
}

// takeForLoss reserves a node that will lose data. It requires a healthy cluster in which no other node has lost data,
// because three replicas cannot survive two losses. The caller unlocks l.replacing after healing.
func (b *befall) takeForLoss(ctx context.Context, l *Lab) error {
	if !l.replacing.TryLock() {
		return errNobody
	}
	if !l.isWhole(ctx) || b.take(ctx, l) != nil {
		l.replacing.Unlock()
		return errNobody
	}
	return nil
}

// replacePatience is how long a cluster may take to admit a new node while other faults continue.
const replacePatience = 60 * time.Second

// emptyFolder deletes a node's data and restarts it with the same settings, even if it is a bootstrap node.
type emptyFolder struct{ befall }

func (f *emptyFolder) String() string { return f.named("empty folder") }

func (f *emptyFolder) do(ctx context.Context, l *Lab) error {
	if err := f.takeForLoss(ctx, l); err != nil {
		return err
	}
	f.node.Kill()
	return os.RemoveAll(f.node.DataPath())
}

// heal waits until the node has recovered. A timeout is not an error, since other faults may delay the recovery.
func (f *emptyFolder) heal(ctx context.Context, l *Lab) error {
	defer l.replacing.Unlock()
	defer l.victims.release(f.node)
	if err := f.node.Start(); err != nil {
		return err
	}
	_ = l.WaitHealthy(ctx, replacePatience)
	return nil
}

// oldFolder rolls a node's data directory back to an earlier copy, so that it forgets votes and acknowledged entries.
// No other fault runs until it has caught up, because an entry may now exist on only one disk.
type oldFolder struct {
	befall
	copied string
}

func (f *oldFolder) String() string { return f.named("old folder") }

// do kills the node, copies its data directory and restarts it. l.replacing stays locked until the rollback, so that
// the copy still belongs to this node.
func (f *oldFolder) do(ctx context.Context, l *Lab) error {
	if err := f.takeForLoss(ctx, l); err != nil {
		return err
	}
	defer l.victims.release(f.node)
	f.copied = f.node.DataPath() + ".old"
	f.node.Kill()
	return errors.Join(os.CopyFS(f.copied, os.DirFS(f.node.DataPath())), f.node.Start())
}

// heal performs the rollback, provided that the cluster becomes healthy in time.
func (f *oldFolder) heal(ctx context.Context, l *Lab) error {
	defer l.replacing.Unlock()
	defer os.RemoveAll(f.copied)
	if !l.takeAllWhole(ctx) {
		return nil
	}
	defer l.victims.release(l.Nodes...)
	f.node.Kill()
	if err := Sleep(ctx, othersCatchUp); err != nil {
		return errors.Join(err, f.node.Start())
	}
	if err := errors.Join(os.RemoveAll(f.node.DataPath()), os.Rename(f.copied, f.node.DataPath()), f.node.Start()); err != nil {
		return err
	}
	_ = l.WaitHealthy(ctx, replacePatience)
	return nil
}

// othersCatchUp is long enough for the entries that the killed node acknowledged to reach all other nodes.
const othersCatchUp = 2 * time.Second

// takeAllWhole reserves all nodes, once none has a fault and the cluster is healthy.
func (l *Lab) takeAllWhole(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, replacePatience/2)
	defer cancel()
	for {
		if l.victims.take(l.Nodes...) {
			if l.isWhole(ctx) {
				return true
			}
			l.victims.release(l.Nodes...)
		}
		if Sleep(ctx, 200*time.Millisecond) != nil {
			return false
		}
	}
}

// replace permanently loses a node and its disk, and adds a new node at the same or a different address.
type replace struct {
	befall
	elsewhere bool
}

func (f *replace) String() string {
	if f.elsewhere {
		return f.named("replace elsewhere")
	}
	return f.named("replace in place")
}

func (f *replace) do(ctx context.Context, l *Lab) error {
	if err := f.takeForLoss(ctx, l); err != nil {
		return err
	}
	f.node.Kill()
	return nil
}

func (f *replace) heal(ctx context.Context, l *Lab) error {
	defer l.replacing.Unlock()
	defer l.victims.release(f.node)
	lost := f.node.MemberID()
	member, err := l.replaced(f.node, f.elsewhere)
	if err != nil {
		return err
	}
	if err := Sleep(ctx, NetworkUpdateDelay); err != nil { // let the other nodes learn the new address
		return err
	}
	if err := f.node.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, replacePatience)
	defer cancel()
	if err := l.insist(ctx, "nodes/"+member+"/add", map[string]any{}); err != nil {
		return err
	}
	return l.insist(ctx, "nodes/"+lost+"/remove", map[string]any{"lost": true, "force": true})
}
