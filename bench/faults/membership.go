package faults

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/cluster/placement"
)

// NewNode prepares a new node with the configured binary, without starting it.
func (l *Lab) NewNode(dataCentre string) (*Node, error) {
	n, err := newNode(l.Dir, fmt.Sprintf("n%d", len(l.Nodes)+1))
	if err != nil {
		return nil, err
	}
	n.Binary, n.DataCentre = l.Config.Binary, dataCentre
	l.Nodes = append(l.Nodes, n)
	l.networkMu.Lock()
	defer l.networkMu.Unlock()
	return n, errors.Join(n.reset(n.ID, l.arguments(n, n.ID, 0)), l.writeCuts())
}

// AddNode starts a prepared node and adds it to the cluster.
func (l *Lab) AddNode(ctx context.Context, n *Node) error {
	// The other nodes must read the new address from the network file before they dial it. A connection to an unknown
	// address is never delayed or cut.
	if err := Sleep(ctx, NetworkUpdateDelay); err != nil {
		return err
	}
	if err := n.Start(); err != nil {
		return err
	}
	joining, cancel := context.WithTimeout(ctx, ReadyTimeout)
	defer cancel()
	if err := l.retryCommand(joining, "nodes/"+n.ID+"/add", map[string]any{}); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// RemoveNode drains, removes and stops a node.
func (l *Lab) RemoveNode(ctx context.Context, n *Node, patience time.Duration) error {
	if err := l.retryCommand(ctx, "nodes/"+n.ID+"/drain", map[string]any{}); err != nil {
		return err
	}
	err := l.WaitUntil(ctx, patience, n.ID+" is drained", func(s placement.Status) bool {
		at, known := s.Node(n.ID)
		return known && at.State == placement.Draining && at.Leads == 0 && len(s.ShardsToDrain(n.ID)) == 0 && s.Settled
	})
	if err != nil {
		return err
	}
	n.allowExit() // a removed node exits
	if err := l.retryCommand(ctx, "nodes/"+n.ID+"/remove", map[string]any{}); err != nil {
		return err
	}
	if err := n.Stop(); err != nil {
		return err
	}
	return l.WaitUntil(ctx, patience, n.ID+" is removed", func(s placement.Status) bool {
		return len(s.ShardsOf(n.ID)) == 0 && s.Settled
	})
}

// Standalone prepares a separate one-node cluster in l's directory, without fault injection. The caller starts the
// node, and later stops and releases it.
func (l *Lab) Standalone(id, dataCentre string) (*Lab, error) {
	n, err := newNode(l.Dir, id)
	if err != nil {
		return nil, err
	}
	n.Binary, n.DataCentre = l.Config.Binary, dataCentre
	lone := &Lab{Dir: l.Dir, Config: l.Config, Nodes: []*Node{n}}
	lone.Config.Bare = true
	if err := n.reset(id, lone.arguments(n, id, 1)); err != nil {
		return nil, errors.Join(err, n.Release())
	}
	return lone, nil
}
