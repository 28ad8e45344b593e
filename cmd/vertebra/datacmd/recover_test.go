package datacmd

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"vertebra/cluster/backup"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/cli"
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

func TestRecoverNeedsItsArchive(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, location := clustertest.StartPopulated(t, 1), t.TempDir()
		clustertest.TakeBackup(t, n, backup.Job{Archive: location})
		clustertest.CloseNode(t, n)
		dir := n.Config().Dir
		before, err := recovery.Inspect(dir, nil)
		clustertest.NoError(t, err)
		expectRejection := func(what string) {
			t.Helper()
			status, out := runCommand(t, RecoverCommand, "--data", dir, "--yes")
			namesCause := strings.Contains(out, "cannot read the archive "+location)
			if status != cli.ExitFailed || !namesCause || !strings.Contains(out, "--ignore-archive") {
				t.Fatalf("without %s: status %d, output %q", what, status, out)
			}
			after, err := recovery.Inspect(dir, nil)
			clustertest.NoError(t, err)
			if after.Cluster != before.Cluster || after.Shards[0].Last != before.Shards[0].Last {
				t.Fatalf("without %s, the directory has changed", what)
			}
		}

		// A folder that is a link to itself cannot be listed, while the rest of the archive can.
		for _, name := range []string{"erasures", "protections"} {
			folder := filepath.Join(location, before.Cluster, name)
			clustertest.NoError(t, os.Symlink(folder, folder))
			expectRejection("the " + name)
			clustertest.NoError(t, os.Remove(folder))
		}
		clustertest.NoError(t, os.RemoveAll(location))
		expectRejection("the archive")
		if status, out := runCommand(t, RecoverCommand, "--data", dir, "--yes", "--ignore-archive"); status != 0 {
			t.Errorf("with --ignore-archive: status %d, output %q", status, out)
		}
	})
}
