package cluster

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"vertebra/cluster/control"
	"vertebra/index"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

var readLeases = flag.Bool("read-leases", false, "run all clusters of nodes with read leases")

// TestMain sets the defaults of two flags, and fails if a test leaves a store open. It runs more tests at once than there
// are cores, because the tests that run in real time mostly wait.
func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", strconv.Itoa(testsPerCore*runtime.GOMAXPROCS(0))) // a value on the command line is parsed later
	testenv.LimitRapidChecks()
	status := testenv.InMemory{M: m}.Run()
	// A leaked node slows later tests. Detect it by its store, because gossip goroutines briefly outlive a closed node.
	if left := goleak.Find(); status == 0 && left != nil && strings.Contains(left.Error(), "vertebra/storage.(*scheduler)") {
		fmt.Println("a test has left a store open:", left)
		status = 1
	}
	os.Exit(status)
}

// startCluster bootstraps a cluster with one node per data centre and waits until it is ready.
func startCluster(t testing.TB, count int, changes ...func(*Config)) []*Node {
	t.Helper()
	dir := t.TempDir()
	nodes, errs := make([]*Node, count), make([]error, count)
	gossip := make(chan string, count)
	var starting sync.WaitGroup
	for i := range count {
		config := networkConfig(t, dir, fmt.Sprint("n", i+1), changes...)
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
			nodes[i], errs[i] = Start(t.Context(), config)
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
		ready(t, n)
	}
	return nodes
}

func ready(t testing.TB, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		t.Fatal(n.identity.Node, err)
	}
}

// realElectionTimeout is the election timeout of tests that run in real time. With the default, a follower that is kept
// waiting by a busy machine would start elections in tests that are about something else.
const realElectionTimeout = 2 * time.Second

// networkConfig returns the configuration of a node with a network (see testNetwork).
func networkConfig(t testing.TB, dir, id string, changes ...func(*Config)) Config {
	t.Helper()
	config := testConfig(filepath.Join(dir, id))
	config.NodeID, config.DataCentre = id, "dc-"+id
	if _, isTest := t.(*testing.T); isTest && simulatedHost(t) == nil {
		config.ElectionTimeout = realElectionTimeout
	}
	config.ReadLeases = *readLeases
	if testing.Verbose() {
		config.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelInfo})).With("at", id)
	}
	config.Network = testNetwork(t)
	for _, change := range changes {
		change(&config)
	}
	return config
}

// A write acknowledged by one node is immediately readable and searchable on every node.
func TestThreeNodesAnswerAsOne(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	for i := range 60 {
		writer := nodes[i%3]
		subject := record.Subject(fmt.Sprint("s", i%20))
		name := fmt.Sprint("name", i)
		decide(t, writer, subject, record.RequestID{}, put(subject, name, "leeds"))
		for k, reader := range nodes {
			if body, version := get(t, reader, subject, Freshness{}); body != name+"|leeds" || version != uint64(i/20+1) {
				t.Fatalf("%d: node %d reads %q version %d", i, k+1, body, version)
			}
			for field, value := range map[index.Field]string{fieldName: name} {
				if of, _ := find(t, reader, field, value, 5); len(of) != 1 {
					t.Fatalf("%d: node %d finds %v", i, k+1, of)
				}
			}
		}
	}
	for k, n := range nodes {
		if of, _ := find(t, n, fieldTown, "leeds", 100); len(of) != 20 {
			t.Errorf("node %d finds %d by town", k+1, len(of))
		}
	}
}

// Concurrent writers on all nodes lose no update, and a retry through any node returns the original outcome.
func TestThreeNodesLoseNoUpdate(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		var writers sync.WaitGroup
		for w := range 12 {
			writers.Go(func() {
				for i := range 10 {
					subject := record.Subject(fmt.Sprint("s", (w+i)%6))
					decide(t, nodes[w%3], subject, record.RequestID{}, put(subject, "x", "y"))
				}
			})
		}
		writers.Wait()
		for s := range 6 {
			subject := record.Subject(fmt.Sprint("s", s))
			if _, version := get(t, nodes[s%3], subject, Freshness{}); version != 20 {
				t.Errorf("s%d: version %d, want 20", s, version)
			}
		}
		id := record.RequestID{9}
		remembered := func(v record.Reader) (record.Mutation, error) {
			m, err := put("r", "ann", "leeds")(v)
			m.Request, m.Outcome = id, record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: "r"}
			return m, err
		}
		for k, n := range nodes {
			d := decide(t, n, "r", id, remembered)
			if k > 0 && d.Replay == nil { // the first may also be a replay, after a leader change
				t.Errorf("node %d: no replay", k+1)
			}
		}
	})
}

// Start returns on cancellation while it waits for peers, and releases the data directory.
func TestStartIsCancelledWithoutPeers(t *testing.T) {
	config := testConfig(t.TempDir())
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
		if n, err := Start(ctx, config); err == nil {
			closeNode(t, n)
			t.Fatal("one of three formed a cluster")
		}
	}
}
