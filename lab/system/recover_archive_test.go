package system

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"vertebra/cluster/faultpoint"
	"vertebra/cmd/vertebra/cli"
	"vertebra/lab/testenv"
)

// A node is stopped, copied, and started again to take a second backup. So the archive grows under an interrupted
// restore, and ends up newer than the copy.
func TestCommandsWithAGrowingArchive(t *testing.T) {
	testenv.RequireLong(t)
	t.Parallel()
	dir, w := t.TempDir(), &pageWalk{t: t, binary: builtBinary(t)}
	live, stale, location := filepath.Join(dir, "live"), filepath.Join(dir, "stale"), t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	backUp := func() (id string) {
		node := startProcess(t, w.binary, "dev", "--patients", "0", "--shards", "1", "--data", live)
		w.admin = node.admin
		id = regexp.MustCompile(`backup (\S+) of`).FindStringSubmatch(w.must("backup", "create", location))[1]
		_, err := node.stop()
		check(err)
		return id
	}
	expect := func(ctx context.Context, wantStatus int, want string, args ...string) {
		t.Helper()
		p := newTestProgram()
		status := p.Run(ctx, args)
		if out := p.out.String() + p.err.String(); status != wantStatus || !strings.Contains(out, want) {
			t.Errorf("%q: status %d, want %d and %q in\n%s", args, status, wantStatus, want, out)
		}
	}
	restore := func(into string) []string {
		return []string{"backup", "restore", location, "--data", filepath.Join(dir, into), "--node-id", "n1", "--dc", "dc1"}
	}

	first, ctx := backUp(), t.Context()
	check(os.CopyFS(stale, os.DirFS(live)))
	interrupted, interrupt := context.WithCancel(ctx)
	defer interrupt()
	newTestProgram().Run(faultpoint.With(interrupted, func(faultpoint.Point) { interrupt() }), restore("resumed"))
	second := backUp()
	expect(ctx, cli.ExitFailed, "has a part of", append(restore("resumed"), "--backup", second)...)
	expect(ctx, 0, "from backup "+first, restore("resumed")...)

	expect(ctx, 0, "has nothing newer", "recover", "--data", live)
	expect(ctx, 0, location+" has newer entries", "recover", "--data", stale)
	expect(ctx, cli.ExitFailed, location+" has newer entries", "recover", "--data", stale, "--yes")
	moved := filepath.Join(dir, "moved")
	check(os.Rename(location, moved))
	expect(ctx, 0, "cannot read the archive "+location, "recover", "--data", stale)
	expect(ctx, cli.ExitFailed, moved+" has newer entries", "recover", "--data", stale, "--yes", "--archive", moved)
	check(os.Rename(moved, location))
	expect(ctx, 0, "is the whole cluster now", "recover", "--data", stale, "--yes", "--ignore-archive")

	objects, err := filepath.Glob(filepath.Join(location, "*", "backups", second))
	check(err)
	check(os.Truncate(objects[0], 10))
	expect(ctx, cli.ExitFindings, "--backup "+first, "backup", "verify", location)
	expect(ctx, cli.ExitFindings, "--backup "+first, restore("damaged")...)
	expect(ctx, 0, "are not reapplied from cluster", append(restore("damaged"), "--backup", first)...)
}
