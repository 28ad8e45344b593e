package cluster_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/placement"
	"vertebra/cluster/stamps"
	"vertebra/storage/record"
)

// witnessed is long enough for peers to see and store several stamps.
const witnessed = 4 * time.Second

// saveDirectory closes a node, and returns a copy of its data directory.
func saveDirectory(t *testing.T, n *cluster.Node) string {
	CloseNode(t, n)
	saved := filepath.Join(t.TempDir(), n.Config().NodeID)
	NoError(t, os.CopyFS(saved, os.DirFS(n.Config().Dir)))
	return saved
}

// replaceDirectory replaces the data directory of a closed node with a copy of another.
func replaceDirectory(t *testing.T, n *cluster.Node, saved string) {
	moved := n.Config().Dir + ".new" // the old files still exist, so the new ones cannot get their inodes
	NoError(t, os.CopyFS(moved, os.DirFS(saved)), os.RemoveAll(n.Config().Dir), os.Rename(moved, n.Config().Dir))
}

// forgetStamp makes a closed node no witness of another, as if the two had never met.
func forgetStamp(t *testing.T, n, of *cluster.Node) {
	store, err := datadir.OpenStopped(n.Config().Dir, nil)
	NoError(t, err)
	raw, err := store.Log(0).Stable("stamps")
	var state struct {
		Server, Home string
		Ledger       stamps.Ledger
	}
	if raw != nil {
		NoError(t, err, json.Unmarshal(raw, &state))
	}
	if peer := state.Ledger.Peers[of.Identity().String()]; peer != nil {
		peer.Held = stamps.Stamp{}
		raw, err = json.Marshal(state)
		NoError(t, err, store.Log(0).SetStable("stamps", raw))
	}
	NoError(t, store.Close())
}

// startInVain starts a node with the configuration of a closed one, and returns a channel for the error that ends its start.
func startInVain(t *testing.T, was *cluster.Node, changes ...func(*cluster.Config)) <-chan error {
	config := NetworkConfig(t, filepath.Dir(was.Config().Dir), was.Config().NodeID, append(changes, OneShard)...)
	ended := make(chan error, 1)
	go func() {
		n, err := cluster.Start(t.Context(), config)
		if err == nil {
			err = errors.Join(errors.New("it has started"), n.Close())
		}
		ended <- err
	}()
	return ended
}

func awaitError(t *testing.T, ended <-chan error, want error) error {
	t.Helper()
	Until(t, "the node ends", func() bool { return len(ended) > 0 })
	err := <-ended
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
	return err
}

func reportsDispute(n *cluster.Node, text string) bool {
	return slices.ContainsFunc(cluster.Notices(n), func(p placement.Problem) bool {
		return p.Kind == placement.KindReverted && p.Severity == placement.Risk && strings.Contains(p.Text, text)
	})
}

// loseTenWrites returns three closed nodes. n1 and n3 have acknowledged ten writes that n2 lacks, and n3 has then been
// reverted. n2 has seen n3 run on only if isWitness is set.
func loseTenWrites(t *testing.T, isWitness bool) (n1, n2, n3 *cluster.Node) {
	nodes := StartCluster(t, 3, OneShard)
	n1, n2, n3 = nodes[0], nodes[1], nodes[2]
	Pause(t, witnessed)
	saved := saveDirectory(t, n3)
	if !isWitness {
		CloseNode(t, n2)
	}
	n3 = comeBack(t, n3, n1)
	AwaitReady(t, n3)
	Pause(t, witnessed)
	CloseNode(t, n2)
	Populate(t, n1, 10)
	CloseNode(t, n1)
	CloseNode(t, n3)
	replaceDirectory(t, n3, saved)
	return n1, n2, n3
}

func TestARevertedVoterFormsNoMajority(t *testing.T) {
	for _, revertedFirst := range []bool{false, true} {
		RunSimulated(t, fmt.Sprint("it starts first: ", revertedFirst), func(t *testing.T) {
			n1, n2, n3 := loseTenWrites(t, true)
			former := n3.Identity()
			if revertedFirst {
				n3 = comeBack(t, n3, n1)
				Pause(t, time.Minute) // a counter that ran on alone would overtake n2's
			}
			n2 = comeBack(t, n2, n1)
			if revertedFirst {
				awaitError(t, n3.Failed(), base.ErrReverted)
				CloseNode(t, n3)
			}
			ended := startInVain(t, n3, ListenAt(t, n3.Config().Network.PeerAddress))
			Pause(t, 30*time.Second)
			if _, err := n2.View(t.Context(), "p0", base.Freshness{}); !errors.Is(err, base.ErrUnavailable) {
				t.Fatalf("a read without a true majority: %v", err)
			}
			if len(ended) > 0 || !reportsDispute(n2, "rejects a process of n3") {
				t.Fatalf("%d ends of n3, and n2 reports %v", len(ended), cluster.Notices(n2))
			}

			n1 = comeBack(t, n1, n2)
			awaitError(t, ended, base.ErrReverted)
			n3 = comeBack(t, n3, n1)
			if _, err := os.Stat(filepath.Join(n3.Config().Dir, "damaged", "log")); err != nil || n3.Identity() == former {
				t.Fatalf("n3 is %v, and was %v; its former log: %v", n3.Identity(), former, err)
			}
			Until(t, "n3 votes again", func() bool { return n3.Rejoining() == nil })
			CheckAllPatients(t, []*cluster.Node{n1, n2, n3}, 10)
			Until(t, "the risk has gone", func() bool { return !reportsDispute(n2, "") })
		})
	}
}

// The only majority must not end because a witness returns after it has formed.
func TestALateWitnessEndsNoMajority(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n1, n2, n3 := loseTenWrites(t, false)
		n2 = comeBack(t, n2, n1)
		n3 = comeBack(t, n3, n2)
		AwaitReady(t, n2)
		n1 = comeBack(t, n1, n2)
		Until(t, "both ends report the dispute", func() bool {
			return reportsDispute(n1, "rejects a process of n3") && reportsDispute(n3, "older than n1 has seen it")
		})
		Update(t, n3, "later", record.RequestID{}, Put("later", "ann", "york"))
		if len(n3.Failed()) > 0 {
			t.Error(<-n3.Failed())
		}
	})
}

// A reverted node must not begin to work with a near peer while a distant witness's response is on its way.
func TestARevertedNodeWaitsForADistantWitness(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n1, n2, n3 := loseTenWrites(t, false)
		n1 = comeBack(t, n1, n2)
		n2 = comeBack(t, n2, n1)
		AwaitReady(t, n2)
		config := NetworkConfig(t, filepath.Dir(n3.Config().Dir), "n3", OneShard)
		dial := config.Network.Dial
		config.Network.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if address == n1.Config().Network.PeerAddress {
				Pause(t, 300*time.Millisecond)
			}
			return dial(ctx, address)
		}
		n3, err := cluster.Start(t.Context(), config)
		NoError(t, err)
		defer n3.Close()
		awaitError(t, n3.Failed(), base.ErrReverted)
	})
}

func TestACloneBarsItself(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		Pause(t, witnessed)
		saved := saveDirectory(t, nodes[2])
		nodes[2] = comeBack(t, nodes[2], nodes[0])
		Pause(t, witnessed)
		isClone := func(c *cluster.Config) { c.Dir = saved }
		err := awaitError(t, startInVain(t, nodes[2], isClone), base.ErrDuplicateNode)
		if !errors.Is(err, base.ErrRemoved) || strings.Contains(err.Error(), "recover") {
			t.Errorf("a supervisor would restart it, or its operator be misled: %v", err)
		}
		Populate(t, nodes[2], 10)

		// It does not take over while its original is down.
		CloseNode(t, nodes[2])
		awaitError(t, startInVain(t, nodes[2], isClone), base.ErrDuplicateNode)
		nodes[2] = comeBack(t, nodes[2], nodes[0])
		CheckAllPatients(t, nodes, 10)
	})
}

// Copies of two nodes that have run together hold stamps that the originals lack.
func TestCopiesDoNotEvictTheirOriginals(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		Pause(t, witnessed)
		var originals, copies [2]string
		for i := range copies {
			copies[i] = saveDirectory(t, nodes[i])
		}
		CloseNode(t, nodes[2])
		runPair := func() {
			nodes[0] = comeBack(t, nodes[0], nodes[1])
			nodes[1] = comeBack(t, nodes[1], nodes[0])
			AwaitReady(t, nodes[0])
			Pause(t, witnessed)
		}
		runPair()
		for i := range copies {
			originals[i] = saveDirectory(t, nodes[i])
			replaceDirectory(t, nodes[i], copies[i])
		}
		runPair()

		CloseNode(t, nodes[0])
		replaceDirectory(t, nodes[0], originals[0])
		original := comeBack(t, nodes[0], nodes[2])
		Until(t, "it rejects the copy of n2", func() bool { return reportsDispute(original, "rejects a process of n2") })
		if len(original.Failed()) > 0 {
			t.Error(<-original.Failed())
		}
	})
}

func TestOnlyAClusterOfCopiesIsACopy(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		expect := func(copies int, after string) {
			t.Helper()
			Pause(t, witnessed)
			got := slices.DeleteFunc(slices.Clone(nodes), func(n *cluster.Node) bool { return !n.Control().IsCopy() })
			if len(got) != copies {
				t.Fatalf("after %s, %d nodes are copies, want %d", after, len(got), copies)
			}
		}
		expect(0, "the start")
		for i, n := range nodes {
			replaceDirectory(t, n, saveDirectory(t, n))
			nodes[i] = comeBack(t, n, nodes[(i+1)%3])
			expect(0, "a move to a new disk")
		}
		for _, n := range nodes {
			replaceDirectory(t, n, saveDirectory(t, n))
		}
		for i, n := range nodes {
			nodes[i] = comeBack(t, n, nodes[0])
		}
		AwaitReady(t, nodes[0])
		nodes = append(nodes, Join(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", OneShard)))
		expect(4, "copying all nodes and adding an empty one")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		NoError(t, nodes[1].Control().EndCopy(ctx))
		if slices.ContainsFunc(nodes[:3], func(n *cluster.Node) bool { return n.Control().IsCopy() }) {
			t.Error("a peer is still a copy when EndCopy returns")
		}
		expect(0, "the operator's word")
	})
}
