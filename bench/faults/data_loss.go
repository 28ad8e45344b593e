package faults

import (
	"bytes"
	"context"
	"errors"
	"os"
	"time"
)

// isHealthy reports whether every shard has all its voters and no replica is moving. Settled alone is not enough: a node
// that has not yet learnt of the last replacement plans no moves, because it expects the old node to return.
func (l *Lab) isHealthy(ctx context.Context) bool {
	status, err := l.Status(ctx)
	return err == nil && status.Healthy && status.Settled
}

// takeForLoss reserves a node that will lose data. It requires a healthy cluster in which no other node has lost data,
// because three replicas cannot survive two losses. The caller unlocks l.replacing after healing.
func (b *faultTarget) takeForLoss(ctx context.Context, l *Lab) error {
	if !l.replacing.TryLock() {
		return errNoTarget
	}
	if !l.isHealthy(ctx) || b.take(ctx, l) != nil {
		l.replacing.Unlock()
		return errNoTarget
	}
	return nil
}

// replaceTimeout is how long a cluster may take to admit a new node while other faults continue.
const replaceTimeout = 60 * time.Second

// wipeData deletes a node's data and restarts it with the same settings, even if it is a bootstrap node.
type wipeData struct{ faultTarget }

func (f *wipeData) String() string { return f.named("empty folder") }

func (f *wipeData) inject(ctx context.Context, l *Lab) error {
	if err := f.takeForLoss(ctx, l); err != nil {
		return err
	}
	f.node.Kill()
	return os.RemoveAll(f.node.DataPath())
}

// heal waits until the node has recovered. A timeout is not an error, since other faults may delay the recovery.
func (f *wipeData) heal(ctx context.Context, l *Lab) error {
	defer l.replacing.Unlock()
	defer l.victims.release(f.node)
	if err := f.node.Start(); err != nil {
		return err
	}
	_ = l.WaitHealthy(ctx, replaceTimeout)
	return nil
}

// rollBackData rolls a node's data directory back to an earlier copy, so that it forgets votes and acknowledged entries.
// No other fault runs until it has caught up, because an entry may now exist on only one disk.
type rollBackData struct {
	faultTarget
	copied string
}

func (f *rollBackData) String() string { return f.named("old folder") }

// inject kills the node, copies its data directory and restarts it. l.replacing stays locked until the rollback, so that
// the copy still belongs to this node.
func (f *rollBackData) inject(ctx context.Context, l *Lab) error {
	if err := f.takeForLoss(ctx, l); err != nil {
		return err
	}
	defer l.victims.release(f.node)
	f.copied = f.node.DataPath() + ".old"
	f.node.Kill()
	return errors.Join(os.CopyFS(f.copied, os.DirFS(f.node.DataPath())), f.node.Start())
}

// heal performs the rollback, provided that the cluster becomes healthy in time.
func (f *rollBackData) heal(ctx context.Context, l *Lab) error {
	defer l.replacing.Unlock()
	defer os.RemoveAll(f.copied)
	if !l.reserveAllWhenHealthy(ctx) {
		return nil
	}
	defer l.victims.release(l.Nodes...)
	f.node.Kill()
	if err := Sleep(ctx, othersCatchUp); err != nil {
		return errors.Join(err, f.node.Start())
	}
	if err := errors.Join(os.RemoveAll(f.node.DataPath()), os.Rename(f.copied, f.node.DataPath())); err != nil {
		return err
	}
	// A node that finds its directory reverted exits once to set it aside, and may have exited before to get that far.
	for range 2 {
		exited, err := f.runUntilHealthy(ctx, l)
		if err != nil {
			return err
		}
		if !exited {
			return nil
		}
	}
	if err := f.node.Start(); err != nil {
		return err
	}
	_ = l.WaitHealthy(ctx, replaceTimeout)
	return nil
}

// runUntilHealthy starts the node, and waits until the cluster is healthy or the node exits. Only an exit that blames a
// reverted directory is excused.
func (f *rollBackData) runUntilHealthy(ctx context.Context, l *Lab) (exited bool, err error) {
	logged, err := os.Stat(f.node.logPath())
	if err != nil {
		return false, err
	}
	if err := f.node.Start(); err != nil {
		return false, err
	}
	p := f.node.allowExit()
	if p == nil {
		return false, f.node.exitError()
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-p.Done():
			stop()
		case <-running.Done():
		}
	}()
	_ = l.WaitHealthy(running, replaceTimeout)
	log, err := os.ReadFile(f.node.logPath())
	if err != nil {
		return false, err
	}
	exited = !p.Running()
	reverted := bytes.Contains(log[min(logged.Size(), int64(len(log))):], []byte("was reverted or cloned"))
	f.node.mu.Lock()
	defer f.node.mu.Unlock()
	p.killed = exited && reverted
	return exited, nil
}

// othersCatchUp is long enough for the entries that the killed node acknowledged to reach all other nodes.
const othersCatchUp = 2 * time.Second

// reserveAllWhenHealthy reserves all nodes, once none has a fault and the cluster is healthy.
func (l *Lab) reserveAllWhenHealthy(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout/2)
	defer cancel()
	for {
		if l.victims.take(l.Nodes...) {
			if l.isHealthy(ctx) {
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
	faultTarget
	elsewhere bool
}

func (f *replace) String() string {
	if f.elsewhere {
		return f.named("replace elsewhere")
	}
	return f.named("replace in place")
}

func (f *replace) inject(ctx context.Context, l *Lab) error {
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
	member, err := l.replaceMember(f.node, f.elsewhere)
	if err != nil {
		return err
	}
	if err := Sleep(ctx, NetworkUpdateDelay); err != nil { // let the other nodes learn the new address
		return err
	}
	if err := f.node.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, replaceTimeout)
	defer cancel()
	if err := l.retryCommand(ctx, "nodes/"+member+"/add", map[string]any{}); err != nil {
		return err
	}
	return l.retryCommand(ctx, "nodes/"+lost+"/remove", map[string]any{"lost": true, "force": true})
}
