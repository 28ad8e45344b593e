package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	bulk "vertebra/api/load"
	"vertebra/bench/call"
	"vertebra/cluster/placement"
)

// Cluster is a cluster of real processes for benchmarks that bring their own clients. It is safe for concurrent use.
type Cluster struct{ lab *Lab }

// NodeInfo describes a node of a Cluster.
type NodeInfo struct {
	ID, DataCentre string
	// HTTP, GRPC and Admin are the listening addresses, as host:port.
	HTTP, GRPC, Admin string
	// Process is the process ID, or 0 if the node is not running.
	Process int
}

// StartCluster starts a cluster and waits until all nodes are ready. It uses only the node settings of c. The caller
// must stop the cluster.
func StartCluster(ctx context.Context, c Config) (*Cluster, error) {
	dir, err := os.MkdirTemp(c.Dir, "vertebra-bench-")
	if err != nil {
		return nil, err
	}
	l, err := newLab(ctx, c, dir)
	if err != nil {
		return nil, err // keep the directory for its logs
	}
	return &Cluster{l}, nil
}

// Nodes lists the nodes.
func (c *Cluster) Nodes() (places []NodeInfo) {
	for _, n := range c.lab.Nodes {
		places = append(places, NodeInfo{ID: n.ID, DataCentre: n.DataCentre, HTTP: n.HTTP, GRPC: n.GRPC, Admin: n.Admin, Process: n.ProcessID()})
	}
	return places
}

// WaitForLeaders waits until every shard is led by its preferred node, so that no transfer disturbs a measurement.
func (c *Cluster) WaitForLeaders(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	misplaced := func(s placement.ShardStatus) bool { return s.Leader != s.Preferred }
	for {
		if s, err := c.lab.Status(ctx); err == nil && s.Healthy && !slices.ContainsFunc(s.Shards, misplaced) {
			return nil
		}
		if err := Sleep(ctx, 250*time.Millisecond); err != nil {
			return fmt.Errorf("waiting for the leaders to settle: %w", err)
		}
	}
}

// SetReadLeases restarts all nodes with another value of --read-leases.
func (c *Cluster) SetReadLeases(ctx context.Context, value string) error {
	c.lab.Config.ReadLeases = value
	for k, n := range c.lab.Nodes {
		if err := n.Stop(); err != nil {
			return err
		}
		n.mu.Lock()
		n.arguments = c.lab.arguments(n, n.member, c.lab.Config.bootstrapExpect(k))
		n.mu.Unlock()
	}
	return c.lab.StartAll(ctx)
}

// Load bulk-loads patients and their records through the first node.
func (c *Cluster) Load(ctx context.Context, lines io.Reader) (bulk.Summary, error) {
	return c.lab.Nodes[0].Load(ctx, lines, nil)
}

// Permit grants an application a pointer permission. body is the body of the admin request.
func (c *Cluster) Permit(ctx context.Context, body string) error {
	return Prepare(ctx, "http://"+c.lab.Nodes[0].Admin+"/admin/v1/permissions", http.Header{}, body, http.StatusOK)
}

// Subscribe creates a mailbox that is notified of every change.
func (c *Cluster) Subscribe(ctx context.Context, m call.Mailbox) error {
	if err := c.lab.CreateMailbox(ctx, m); err != nil {
		return err
	}
	return c.lab.Subscribe(ctx, m, "eventType='pds-record-change-2'")
}

// Crashes returns an error for each process that exited unexpectedly.
func (c *Cluster) Crashes() []error { return c.lab.Crashes() }

// Stop stops all processes and removes their directories. After an unexpected exit, it keeps them for the logs.
func (c *Cluster) Stop() error {
	if err := errors.Join(c.lab.close(), errors.Join(c.Crashes()...)); err != nil {
		return err
	}
	return os.RemoveAll(c.lab.Dir)
}
