package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"vertebra/cluster/control"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// A node that bootstrapped alone restarts with an empty disk and its original flags. A node that has since joined
// prevents it from bootstrapping a second cluster, even though that node is not a voter.
func TestWipedNodeDoesNotBootstrapAgain(t *testing.T) {
	simulate(t, func(t *testing.T) {
		founder := startCluster(t, 1)[0]
		follow(t, founder, networkConfig(t, t.TempDir(), "n2"))
		closeNode(t, founder)

		again := networkConfig(t, t.TempDir(), "n1", func(c *Config) { c.Clock = hastyClock{} }, at(t, founder.config.Network.PeerAddress))
		again.Network.Expect, again.Network.Listen = 1, 0
		gossipAt(t, founder.Connections.Gossip.Address())(&again)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		again.Network.OnWaiting = func(why string) {
			if strings.Contains(why, "n2") {
				cancel()
			}
		}
		if n, err := Start(ctx, again); err == nil {
			closeNode(t, n)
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
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 2, func(c *Config) { c.Shards = 1 })
		config := networkConfig(t, t.TempDir(), "n3")
		config.Network.Join = []string{nodes[0].Connections.Gossip.Address()}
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
		until(t, "the control group knows its nodes", func() bool { return nodes[0].Directory.Load().Stored })
		asks := placement.Node{ID: early.Node, Incarnation: early.Incarnation, State: placement.Joining}
		question, err := json.Marshal(map[string]any{"node": asks, "knows": shard.VersionNewest})
		if err != nil {
			t.Fatal(err)
		}
		if answer, err := nodes[0].Control.HandleRPC(t.Context(), shard.CallJoin, question); err != nil || strings.Contains(string(answer), "refused") {
			t.Fatalf("%s, %v", answer, err)
		}
		if err := nodes[0].RemoveNode(t.Context(), "n3", true); err != nil {
			t.Fatal(err)
		}
		back, err := Start(t.Context(), config)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = back.Close() })
		select {
		case err := <-back.Failed():
			if !errors.Is(err, control.ErrRemoved) {
				t.Errorf("it ended with %v", err)
			}
		case <-time.After(30 * time.Second):
			t.Error("it goes on")
		}
	})
}
