package clustertest

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/datadir"
)

// StartCluster bootstraps a cluster with one node per data centre, and waits until it is [Quiet].
func StartCluster(t testing.TB, count int, changes ...func(*cluster.Config)) []*cluster.Node {
	t.Helper()
	nodes := FormCluster(t, count, changes...)
	Quiet(t, nodes...)
	return nodes
}

// FormCluster is like [StartCluster], but returns as soon as the nodes are ready. It is for a test of a cluster's first
// moments, or of a cluster that is faulty from the start.
func FormCluster(t testing.TB, count int, changes ...func(*cluster.Config)) []*cluster.Node {
	t.Helper()
	dir := t.TempDir()
	nodes, errs := make([]*cluster.Node, count), make([]error, count)
	gossip := make(chan string, count)
	var starting sync.WaitGroup
	for i := range count {
		config := NetworkConfig(t, dir, fmt.Sprint("n", i+1), changes...)
		config.Network.Expect = count
		starting.Go(func() {
			if i == 0 {
				config.Network.OnGossip = func(address string) {
					for range count - 1 {
						gossip <- address
					}
				}
			} else {
				config.Network.Join = []string{<-gossip}
			}
			nodes[i], errs[i] = cluster.Start(t.Context(), config)
		})
	}
	starting.Wait()
	for i, n := range nodes {
		if errs[i] != nil {
			t.Fatal(errs[i])
		}
		t.Cleanup(func() { _ = n.Close() }) // some tests close one before
	}
	for _, n := range nodes {
		AwaitReady(t, n)
	}
	return nodes
}

// StartNode starts a node and waits until it is ready.
func StartNode(t testing.TB, config cluster.Config) *cluster.Node {
	t.Helper()
	n, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // most tests close it before
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

// CloseNode closes a node, and fails the test if that returns an error.
func CloseNode(t testing.TB, n *cluster.Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
}

// StartPopulated starts a standalone node and populates it.
func StartPopulated(t *testing.T, people int, changes ...func(*cluster.Config)) *cluster.Node {
	config := NodeConfig(t.TempDir())
	for _, change := range append([]func(*cluster.Config){CompactOften, FastBackups}, changes...) {
		change(&config)
	}
	config.Shards = 2
	n := StartNode(t, config)
	t.Cleanup(func() { _ = n.Close() })
	Populate(t, n, people)
	return n
}

// StartJoining starts a node that joins a cluster.
func StartJoining(t testing.TB, member *cluster.Node, config cluster.Config) *cluster.Node {
	t.Helper()
	config.Network.Join = []string{member.Control().Connections.Gossip.Address()}
	n, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // some tests close it before
	AwaitReady(t, n)
	return n
}

// Join is like [StartJoining], but also activates the node.
func Join(t testing.TB, member *cluster.Node, config cluster.Config) *cluster.Node {
	t.Helper()
	n := StartJoining(t, member, config)
	if err := member.AddNode(t.Context(), config.NodeID); err != nil {
		t.Fatal(err)
	}
	return n
}

// Resume restarts a node with its former directory and address. It does not wait for any shard.
func Resume(t *testing.T, old *cluster.Node, join ...*cluster.Node) (*cluster.Node, error) {
	t.Helper()
	config := NetworkConfig(t, filepath.Dir(old.Config().Dir), old.Config().NodeID, CompactOften, ListenAt(t, old.Config().Network.PeerAddress))
	for _, n := range join {
		config.Network.Join = append(config.Network.Join, n.Control().Connections.Gossip.Address())
	}
	n, err := cluster.Start(t.Context(), config)
	if err == nil {
		t.Cleanup(func() { _ = n.Close() })
	}
	return n, err
}

// Upgrade restarts a node with the newest cluster version, and joins it to member.
func Upgrade(t *testing.T, old, member *cluster.Node, changes ...func(*cluster.Config)) *cluster.Node {
	t.Helper()
	was := old.Config()
	CloseNode(t, old)
	changes = append(changes, ListenAt(t, was.Network.PeerAddress))
	return StartJoining(t, member, NetworkConfig(t, filepath.Dir(was.Dir), was.NodeID, changes...))
}

// MustResume is like [Resume], but fails the test if the node does not start.
func MustResume(t *testing.T, old *cluster.Node, join ...*cluster.Node) *cluster.Node {
	t.Helper()
	n, err := Resume(t, old, join...)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// LoseTwo populates a three-node cluster, stops it, and returns the node whose directory survives.
func LoseTwo(t *testing.T, people int) (last *cluster.Node, before datadir.Identity) {
	nodes := StartCluster(t, 3, CompactOften)
	Populate(t, nodes[0], people)
	Settle(t, nodes[0])
	// A write is acknowledged once two nodes have it, which may be the two that are lost.
	for _, other := range nodes[1:] {
		for i, s := range other.Table().Shards() {
			has := s.Local().Visible.Load()
			Until(t, "the survivor has every write", func() bool { return nodes[0].Table().Shards()[i].Local().Visible.Load() >= has })
		}
	}
	var err error
	for _, n := range nodes {
		err = errors.Join(err, n.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return nodes[0], nodes[0].Identity()
}
