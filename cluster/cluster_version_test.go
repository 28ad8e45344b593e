package cluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/storage"
	"vertebra/storage/record"
)

func olderBuild(c *cluster.Config) { c.MaxVersion = versions.Oldest }

// untilWriting waits until every node has registered its version and sees the given cluster version.
func untilWriting(t testing.TB, nodes []*cluster.Node, version int) {
	t.Helper()
	Until(t, "all know what may be written", func() bool {
		return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool {
			e := n.Control().Directory.Load()
			return e.Version != version || len(e.NodeVersions) < len(nodes)
		})
	})
}

// logged writes a compressible record of the given size and returns its size in the log.
func logged(t testing.TB, n *cluster.Node, size int) (most int) {
	t.Helper()
	const subject = "large"
	shard := n.Table().ShardOf(subject)
	log := n.Host().Store.Log(uint32(shard.ID))
	_, before, err := log.Bounds()
	if err != nil {
		t.Fatal(err)
	}
	position := Update(t, n, subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		key := record.Key{Subject: subject, Table: record.Demographics}
		old, _, err := v.Get(key)
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: old.Version}},
			Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: make([]byte, size)}},
		}, err
	}).Position
	Until(t, "the change is in this node's log", func() bool {
		_, last, err := log.Bounds()
		return err == nil && last >= position.Of(shard.ID).Index
	})
	for index := before + 1; index <= position.Of(shard.ID).Index; index++ {
		entry, err := log.Get(index)
		if err != nil {
			t.Fatal(err)
		}
		most = max(most, len(entry))
	}
	return most
}

// The cluster version rises only after the last older node is upgraded. From then on, an older release can neither join
// nor replace a newer one.
func TestMixedBuilds(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			if c.NodeID == "n3" {
				olderBuild(c)
			}
		})
		untilWriting(t, nodes, versions.Oldest)
		CloseNode(t, nodes[2])
		nodes[2] = restart(t, nodes[2], func(*cluster.Config) {}, nodes)
		untilWriting(t, nodes, versions.Newest)
		if is := logged(t, nodes[0], 10_000); is > 1_000 {
			t.Errorf("an entry has %d bytes: it is not compressed", is)
		}

		config := NetworkConfig(t, t.TempDir(), "n4", olderBuild)
		config.Network.Join = []string{nodes[0].Control().Connections.Gossip.Address()}
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if n, err := cluster.Start(ctx, config); !errors.Is(err, context.DeadlineExceeded) {
			if err == nil {
				_ = n.Close()
			}
			t.Errorf("a new node with the older build: %v", err)
		}
		CloseNode(t, nodes[2])
		nodes[2] = restart(t, nodes[2], olderBuild, nodes)
		if err := <-nodes[2].Failed(); !strings.Contains(err.Error(), base.ErrTooOld.Error()) {
			t.Errorf("a node that went back to the older build: %v", err)
		}
	})
}

// A node that was down when the upgrade became final does not know that its release is too old. It cannot connect.
func TestAnOlderBuildComesBackLate(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			if c.NodeID != "n1" {
				olderBuild(c)
			}
		})
		untilWriting(t, nodes, versions.Oldest)
		CloseNode(t, nodes[0])
		for i := 1; i < 3; i++ {
			CloseNode(t, nodes[i])
			nodes[i] = restart(t, nodes[i], func(*cluster.Config) {}, []*cluster.Node{nodes[3-i]})
		}
		untilWriting(t, nodes[1:], versions.Newest)
		nodes[0] = restart(t, nodes[0], olderBuild, nodes[1:])
		checkRejected(t, nodes[0], nodes[1:], "install the release of the other nodes")
	})
}

// checkRejected checks that no call passes between a node and the others, that both sides get the advice, and that the
// others keep serving.
func checkRejected(t *testing.T, rejected *cluster.Node, others []*cluster.Node, advice string) {
	t.Helper()
	Pause(t, 5*time.Second)
	for _, other := range others {
		for from, to := range map[*cluster.Node]*cluster.Node{rejected: other, other: rejected} {
			_, err := from.Host().Peers.Call(t.Context(), to.Host().Server, rpc.CallClock, nil)
			if err == nil {
				t.Errorf("%s can call %s", from.Identity().Node, to.Identity().Node)
			}
			_, err = from.Host().Peers.Stream(t.Context(), to.Host().Server, shard.StreamSnapshot, nil)
			if err == nil || !strings.Contains(err.Error(), advice) {
				t.Errorf("%s dials %s: got %v, want %q", from.Identity().Node, to.Identity().Node, err, advice)
			}
		}
		Update(t, other, "s", record.RequestID{}, Put("s", "ann", "leeds"))
	}
}

func TestReleaseBeforeThePreviousCannotConnectToAHeldCluster(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			if c.NodeID == "n1" {
				olderBuild(c)
			}
		})
		untilWriting(t, nodes, versions.Oldest)
		CloseNode(t, nodes[0])
		nodes[0] = restart(t, nodes[0], func(c *cluster.Config) { c.MaxVersion = versions.Release6 }, nodes[1:])
		checkRejected(t, nodes[0], nodes[1:], "install the release of the other nodes")
	})
}

// An update that changes no searchable field does not rewrite the search record, and searches still work.
func TestUnchangedDocumentIsNotWrittenAgain(t *testing.T) {
	t.Parallel()
	const times = 5
	for _, c := range []struct {
		name      string
		documents uint64
		with      func(*cluster.Config)
	}{
		{"this release", 2, func(*cluster.Config) {}},
		{"the previous release", 2, olderBuild},
	} {
		RunSimulated(t, c.name, func(t *testing.T) {
			config := NodeConfig(t.TempDir())
			c.with(&config)
			n := StartNode(t, config)
			untilWriting(t, []*cluster.Node{n}, cluster.ClusterVersion(config))
			for range times {
				Update(t, n, "a", record.RequestID{}, Put("a", "ann", "leeds"))
				Update(t, n, "b", record.RequestID{}, Put("b", "bob", "leeds"))
			}
			if of, _ := Find(t, n, FieldTown, "leeds", 5); len(of) != 2 {
				t.Errorf("%v are found by town", of)
			}
			CloseNode(t, n)
			report, err := storage.CheckStore(config.Dir, storage.CheckOptions{OnFinding: func(f storage.Finding) { t.Error(f) }})
			if err != nil || report.Documents != c.documents {
				t.Errorf("%d search records for %d changes of two people, want %d; %v", report.Documents, 2*times, c.documents, err)
			}
		})
	}
}

// New features are off while the cluster version is too low, so a new node must not report readiness before that.
func TestServingNodeKnowsTheClusterVersion(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartPopulated(t, 1, func(*cluster.Config) {})
		began := time.Now()
		if err := n.AwaitServing(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, want := n.Control().Directory.Version(), cluster.ClusterVersion(n.Config()); got != want || time.Since(began) > time.Second {
			t.Errorf("after %v the cluster version is %d, want %d", time.Since(began), got, want)
		}
	})
}
