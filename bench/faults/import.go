package faults

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// importInto creates a node's data directory by importing and restoring the patients of Config.Import.
func (l *Lab) importInto(ctx context.Context, n *Node) error {
	c, archive := l.Config, filepath.Join(l.Dir, "import")
	defer os.RemoveAll(archive) // a leftover goes with the lab's directory
	patients, out := io.Pipe()
	defer patients.Close()
	go func() { _ = out.CloseWithError(c.Import(out)) }() // the command reports the error
	build := exec.CommandContext(ctx, c.Binary, "import", "-", "--to", archive,
		"--shards", strconv.Itoa(c.Shards), "--replicas", strconv.Itoa(c.Replicas))
	build.Stdin = patients
	restore := exec.CommandContext(ctx, c.Binary, "backup", "restore", archive,
		"--data", n.DataPath(), "--node-id", n.ID, "--dc", n.DataCentre)
	for _, cmd := range []*exec.Cmd{build, restore} {
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("faults: vertebra %s: %w: %s", cmd.Args[1], err, output)
		}
	}
	return nil
}
