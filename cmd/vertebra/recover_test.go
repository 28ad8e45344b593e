package main

import (
	"net"
	"strings"
	"testing"

	"vertebra/cluster/placement"
)

// Without --yes the command changes nothing. With it, the recovered directory has every patient.
func TestRecoverCommand(t *testing.T) {
	t.Parallel()
	binary, data := builtBinary(t), t.TempDir()
	node := startProcess(t, binary, "dev", "--patients", "20", "--data", data)
	if _, err := node.stop(); err != nil {
		t.Fatal(err)
	}
	try := func(flags ...string) (status int, out string) {
		p := newTestProgram()
		p.check = checkData
		status = p.run(t.Context(), append(flags, "--data", data))
		return status, p.out.String() + p.err.String()
	}
	status, first := try("recover")
	if status != 0 || !strings.Contains(first, "Nothing was changed") || strings.Count(first, "UTC") < 2 {
		t.Fatalf("%d %s", status, first)
	}
	if _, again := try("recover"); again != first {
		t.Errorf("after %s\nthe folder has\n%s", first, again)
	}
	if status, out := try("recover", "--yes"); status != 0 || !strings.Contains(out, "is the whole cluster now") {
		t.Errorf("%d %s", status, out)
	}
	if status, out := try("check"); status != 0 || !strings.Contains(out, "20 indexed documents: 0 findings") {
		t.Errorf("%d %s", status, out)
	}
}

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
