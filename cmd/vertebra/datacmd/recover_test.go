package datacmd

import (
	"net"
	"strings"
	"testing"

	"vertebra/cluster/placement"
)

func TestBarred(t *testing.T) {
	t.Parallel()
	if got := oldNodesWarning([]placement.Node{{ID: "n2"}, {ID: "n3"}}) + oldNodesWarning(nil); !strings.HasPrefix(got, "Never start n2, n3 on their old data folders") {
		t.Error(got)
	}
}

func TestAnswering(t *testing.T) {
	t.Parallel()
	here, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	_ = gone.Close()
	nodes := make([]placement.Node, 2)
	nodes[0].ID, nodes[0].Addresses.Peer = "n2", gone.Addr().String()
	nodes[1].ID, nodes[1].Addresses.Peer = "n3", here.Addr().String()
	if up := reachableNodes(t.Context(), nodes); len(up) != 1 || !strings.HasPrefix(up[0], "n3 ") {
		t.Errorf("%q answer", up)
	}
	_ = here.Close()
}
