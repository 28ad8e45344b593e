package datacmd

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"vertebra/api"
	"vertebra/cluster/backup"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/recovery"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/cmdtest"
	"vertebra/cmd/vertebra/loadcmd"
)

func runCommand(t *testing.T, command func(*cli.Program) *cobra.Command, args ...string) (status int, output string) {
	var out cmdtest.LockedBuffer
	p := &cli.Program{Stdout: &out, Stderr: &out}
	cmd := command(p)
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	status = p.Execute(t.Context(), cmd, args)
	return status, out.String()
}

func importCommand(p *cli.Program) *cobra.Command { return loadcmd.ImportCommand(p, api.Offline{}) }

func TestRestoreAnImport(t *testing.T) {
	t.Parallel()
	location, patients := t.TempDir(), cmdtest.WriteFile(t, `{"resourceType":"Patient","id":"9990000018"}`+"\n")
	if status, out := runCommand(t, importCommand, patients, "--to", location, "--shards", "2"); status != 0 {
		t.Fatal(out)
	}
	keys := cmdtest.WriteFile(t, "1 "+base64.StdEncoding.EncodeToString([]byte(strings.Repeat("k", 32))))
	const six = "--nodes n1=a,n2=a,n3=b,n4=b,n5=c,n6=c"
	dir := t.TempDir()
	for _, c := range []struct {
		data, flags string
		status      int
		want        string
	}{
		{"a", six + " --dry-run", 0, "n1 holds 2 of these shards"},
		{"a", six + " --dry-run", 0, "pass --until 2"},
		{"a", six, 0, "n1 has its shards"},
		{"a", six, 0, "n1 has its shards"},
		{"a", "--nodes n1=a,n2=b,n3=c", cli.ExitFailed, "repeat that restore, or empty the directory"},
		{"a", "--dc a", cli.ExitFailed, "repeat that restore, or empty the directory"},
		{"b", "--nodes n1=a,n2=b --dry-run", 0, "WARNING: the cluster keeps 3 replicas"},
		{"b", "--nodes n2=a,n3=b", cli.ExitUsage, "must include this node"},
		{"b", "--nodes n1=a,n1=b", cli.ExitUsage, "names n1 twice"},
		{"b", "--nodes n1,n2", cli.ExitUsage, "such as n1=leeds"},
		{"b", six + " --dc b", cli.ExitUsage, "puts n1 in a"},
		{"b", six + " --until yesterday", cli.ExitUsage, "with seconds and a zone"},
		{"b", six + " --until 2001-01-01T00:00:00Z", cli.ExitFailed, "nothing so old"},
		{"b", "--nodes n1=a --until 2999-01-01T00:00:00Z", 0, "n1 is a new cluster of one"},
		{"c", "--dc a --encryption-key-file " + keys, cli.ExitFailed, "pass --new-encryption-key-file instead"},
		{"c", six + " --new-encryption-key-file " + keys, 0, "n1 has its shards"},
	} {
		args := append([]string{location, "--node-id", "n1", "--data", filepath.Join(dir, c.data)}, strings.Fields(c.flags)...)
		if status, out := runCommand(t, restoreCommand, args...); status != c.status || !strings.Contains(out, c.want) {
			t.Errorf("%s: status %d, output %q; want %d and %q", c.flags, status, out, c.status, c.want)
		}
	}
}

func TestARestoreNeedsItsErasures(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n, location := clustertest.StartPopulated(t, 1), t.TempDir()
		clustertest.TakeBackup(t, n, backup.Job{Archive: location})
		clustertest.CloseNode(t, n)
		stopped, err := recovery.Inspect(n.Config().Dir, nil)
		clustertest.NoError(t, err)
		unmounted := filepath.Join(t.TempDir(), "unmounted")
		clustertest.NoError(t, os.Symlink(unmounted, filepath.Join(location, stopped.Cluster, "erasures")))

		whole := []string{location, "--node-id", "n1", "--dc", "a", "--data", filepath.Join(t.TempDir(), "n1")}
		for _, args := range [][]string{whole, {location, "--shard", "1", "--data", n.Config().Dir}} {
			status, out := runCommand(t, restoreCommand, args...)
			if status != cli.ExitFailed || !strings.Contains(out, "cannot read the later erasures") {
				t.Errorf("%q: status %d, output %q", args, status, out)
			}
		}
		status, out := runCommand(t, restoreCommand, append(whole, "--exactly")...)
		if status != 0 || !strings.Contains(out, uncheckedWarning) {
			t.Errorf("with --exactly: status %d, output %q", status, out)
		}
		readPerson := func(p *cli.Program) *cobra.Command {
			p.Stdin = strings.NewReader("9990000018\n")
			return personAsOfCommand(p)
		}
		if _, out := runCommand(t, readPerson, location); !strings.Contains(out, "cannot check whether") {
			t.Errorf("backup person: output %q", out)
		}
	})
}
