package e2e

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/control"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// A write acknowledged by one node is immediately readable and searchable on every node.
func TestWritesAreVisibleOnEveryNode(t *testing.T) {
	t.Parallel()
	nodes := StartCluster(t, 3)
	for i := range testenv.Size(30, 60) {
		writer := nodes[i%3]
		subject := record.Subject(fmt.Sprint("s", i%20))
		name := fmt.Sprint("name", i)
		Update(t, writer, subject, record.RequestID{}, Put(subject, name, "leeds"))
		for k, reader := range nodes {
			if body, version := Get(t, reader, subject, base.Freshness{}); body != name+"|leeds" || version != uint64(i/20+1) {
				t.Fatalf("%d: node %d reads %q version %d", i, k+1, body, version)
			}
			for field, value := range map[index.Field]string{FieldName: name} {
				if of, _ := Find(t, reader, field, value, 5); len(of) != 1 {
					t.Fatalf("%d: node %d finds %v", i, k+1, of)
				}
			}
		}
	}
	for k, n := range nodes {
		if of, _ := Find(t, n, FieldTown, "leeds", 100); len(of) != 20 {
			t.Errorf("node %d finds %d by town", k+1, len(of))
		}
	}
}

// Concurrent writers on all nodes lose no update, and a retry through any node returns the original outcome.
func TestThreeNodesLoseNoUpdate(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		var writers sync.WaitGroup
		for w := range 12 {
			writers.Go(func() {
				for i := range 10 {
					subject := record.Subject(fmt.Sprint("s", (w+i)%6))
					Update(t, nodes[w%3], subject, record.RequestID{}, Put(subject, "x", "y"))
				}
			})
		}
		writers.Wait()
		for s := range 6 {
			subject := record.Subject(fmt.Sprint("s", s))
			if _, version := Get(t, nodes[s%3], subject, base.Freshness{}); version != 20 {
				t.Errorf("s%d: version %d, want 20", s, version)
			}
		}
		id := record.RequestID{9}
		remembered := func(v record.Reader) (record.Mutation, error) {
			m, err := Put("r", "ann", "leeds")(v)
			m.Request, m.Outcome = id, record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: "r"}
			return m, err
		}
		for k, n := range nodes {
			d := Update(t, n, "r", id, remembered)
			if k > 0 && d.Replay == nil { // the first may also be a replay, after a leader change
				t.Errorf("node %d: no replay", k+1)
			}
		}
	})
}

// Start returns on cancellation while it waits for peers, and releases the data directory.
func TestStartIsCancelledWithoutPeers(t *testing.T) {
	config := NodeConfig(t.TempDir())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for range 2 {
		peer, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		config.Network = &control.Network{
			Cluster: "test", Peer: peer, PeerAddress: peer.Addr().String(), Gossip: "127.0.0.1:0", Expect: 3,
			OnGossip: func(string) { cancel() },
		}
		if n, err := cluster.Start(ctx, config); err == nil {
			CloseNode(t, n)
			t.Fatal("one of three formed a cluster")
		}
	}
}
