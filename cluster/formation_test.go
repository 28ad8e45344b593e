package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/rpc"
	"vertebra/cluster/versions"
	"vertebra/storage"
)

// A node that bootstrapped alone restarts with an empty disk and its original flags. A node that has since joined
// prevents it from bootstrapping a second cluster, even though that node is not a voter.
func TestWipedNodeDoesNotBootstrapAgain(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		founder := StartCluster(t, 1)[0]
		StartJoining(t, founder, NetworkConfig(t, t.TempDir(), "n2"))
		CloseNode(t, founder)

		again := NetworkConfig(t, t.TempDir(), "n1", func(c *cluster.Config) { c.Clock = hastyClock{} }, ListenAt(t, founder.Config().Network.PeerAddress))
		again.Network.Expect, again.Network.Listen = 1, 0
		GossipAt(t, founder.Control().Connections.Gossip.Address())(&again)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		again.Network.OnWaiting = func(why string) {
			if strings.Contains(why, "n2") {
				cancel()
			}
		}
		if n, err := cluster.Start(ctx, again); err == nil {
			CloseNode(t, n)
			t.Fatal("it formed another cluster")
		}
		if ctx.Err() != context.Canceled {
			t.Error("it did not say that it waits for n2")
		}
	})
}

// A node that was admitted, crashed before receiving any control group state, and was then removed learns of its
// removal through peers found by gossip.
func TestRemovalIsDiscoveredThroughGossip(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 2, func(c *cluster.Config) { c.Shards = 1 })
		config := NetworkConfig(t, t.TempDir(), "n3")
		config.Network.Join = []string{nodes[0].Control().Connections.Gossip.Address()}
		early := datadir.Identity{Node: "n3", Incarnation: "early"}
		store, err := storage.Open(config.Dir, storage.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for key, note := range map[string]any{"identity": early, "formation": map[string]int{"shards": 1}} {
			raw, err := json.Marshal(note)
			if err == nil {
				err = store.Log(0).SetStable(key, raw)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
		Until(t, "the control group knows its nodes", func() bool { return nodes[0].Control().Directory.Load().Stored })
		asks := placement.Node{ID: early.Node, Incarnation: early.Incarnation, State: placement.Joining}
		question, err := json.Marshal(map[string]any{"node": asks, "knows": versions.Newest})
		if err != nil {
			t.Fatal(err)
		}
		if resp, err := nodes[0].Control().HandleRPC(t.Context(), rpc.CallJoin, question); err != nil || strings.Contains(string(resp), "refused") {
			t.Fatalf("%s, %v", resp, err)
		}
		if err := nodes[0].RemoveNode(t.Context(), "n3", true); err != nil {
			t.Fatal(err)
		}
		back, err := cluster.Start(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = back.Close() })
		select {
		case err := <-back.Failed():
			if !errors.Is(err, base.ErrRemoved) {
				t.Errorf("it ended with %v", err)
			}
		case <-time.After(30 * time.Second):
			t.Error("it goes on")
		}
	})
}
