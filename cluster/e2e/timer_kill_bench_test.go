package e2e

import (
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// BenchmarkTimersUnderKills fires timers while three nodes are killed and restarted in turn, and checks that each fires
// exactly once.
//
//	go test ./cluster/e2e -run '^$' -bench BenchmarkTimersUnderKills -benchtime 1x -timers 20000
func BenchmarkTimersUnderKills(b *testing.B) {
	dir := b.TempDir()
	var configs []cluster.Config
	nodes := StartCluster(b, 3, WithAlarms, func(c *cluster.Config) {
		c.Dir = filepath.Join(dir, c.NodeID)
		configs = append(configs, *c)
	})
	const seconds = 20
	began := nodes[0].Now()
	fillAlarms(b, nodes[0], *timersHeld, func(i int) time.Time {
		return began.Add(3*time.Second + time.Duration(i)*seconds*time.Second/time.Duration(*timersHeld))
	})
	kills := 0
	for time.Now().Before(began.Add((seconds + 3) * time.Second)) {
		victim := kills % 3
		kill(nodes[victim])
		kills++
		<-time.After(time.Second)
		nodes[victim] = startAgain(b, configs[victim], nodes[(victim+1)%3])
		AwaitReady(b, nodes[victim])
	}
	if err := nodes[0].RunTimers(b.Context()); err != nil {
		b.Fatal(err)
	}
	missed, twice := 0, 0
	for i := range *timersHeld {
		switch lines := FiredAlarms(b, nodes[0], record.Subject(fmt.Sprintf("k%09d", i))); {
		case len(lines) == 0:
			missed++
		case len(lines) > 1:
			twice++
		}
	}
	if missed > 0 || twice > 0 {
		b.Errorf("%d missed, %d twice", missed, twice)
	}
	b.ReportMetric(float64(kills), "kills")
	b.ReportMetric(float64(*timersHeld), "timers")
	for _, n := range nodes {
		_ = n.Close()
	}
}

// kill disconnects a node before closing it, so that it cannot transfer leadership.
func kill(n *cluster.Node) {
	_ = n.Control().Connections.Transport.Close()
	_ = n.Close()
}

// startAgain restarts a node at its previous address.
func startAgain(b *testing.B, config cluster.Config, at *cluster.Node) *cluster.Node {
	b.Helper()
	network := *config.Network
	peer, err := net.Listen("tcp", network.PeerAddress)
	if err != nil {
		b.Fatal(err)
	}
	network.Peer, network.Join, network.OnGossip = peer, []string{at.Control().Connections.Gossip.Address()}, nil
	config.Network = &network
	n, err := cluster.Start(b.Context(), config)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = n.Close() })
	return n
}

// fillAlarms creates one-shot alarms in batches.
func fillAlarms(b *testing.B, n *cluster.Node, count int, due func(i int) time.Time) {
	b.Helper()
	byShard := map[base.ShardID][]record.Write{}
	var filling sync.WaitGroup
	for i := range count {
		key := AlarmKey(record.Subject(fmt.Sprintf("k%09d", i)), "a")
		id := n.Table().ShardOf(key.Subject).ID
		byShard[id] = append(byShard[id], record.Write{Key: key, Version: 1, Body: []byte("0"), Postings: []record.Posting{record.Due(due(i))}})
	}
	for id, writes := range byShard {
		filling.Go(func() {
			for len(writes) > 0 {
				some := writes[:min(len(writes), 500)]
				m := record.Mutation{Subject: some[0].Key.Subject, Writes: some}
				if _, err := n.Table().Shards()[id].Propose(b.Context(), record.Command{Kind: record.KindMutation, Mutation: m}); err != nil {
					b.Error(err)
				}
				writes = writes[len(some):]
			}
		})
	}
	filling.Wait()
}
