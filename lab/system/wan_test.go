package system

import (
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"vertebra/lab/testenv"
	"vertebra/lab/wan"
)

// Rewriting the --wan file partitions and reconnects running processes.
func TestServeAppliesWANPartitions(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	binary := builtBinary(t)
	nodes := threeNodes(t)
	file := wan.File{Nodes: map[string]wan.Place{}}
	for _, n := range nodes {
		file.Nodes[n.id] = wan.Place{Peer: n.peer, Gossip: n.gossip}
	}
	path := filepath.Join(t.TempDir(), "wan.json")
	if err := file.Write(path); err != nil {
		t.Fatal(err)
	}
	serveThree(t, binary, nodes, "--wan", path)
	// A 404 requires a quorum. Without one, the status is 503.
	reads := func(k int) bool { return readStatus(t, nodes[k].base()) == http.StatusNotFound }
	for k := range nodes {
		awaitLong(t, nodes[k].id+" reads", func() bool { return reads(k) })
	}
	file.Cuts = []wan.CutRule{{From: "n3", To: wan.Any, Cut: wan.Stall, BothWays: true}}
	if err := file.Write(path); err != nil {
		t.Fatal(err)
	}
	awaitLong(t, "n3 is cut off", func() bool { return !reads(2) })
	awaitLong(t, "the others read", func() bool { return reads(0) && reads(1) })
	if reads(2) {
		t.Error("n3 proves something without a majority")
	}
	file.Cuts = nil
	if err := file.Write(path); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	awaitLong(t, "n3 heals", func() bool { return reads(2) })
	t.Logf("n3 reads %v after the heal", time.Since(began).Round(time.Millisecond))
}
