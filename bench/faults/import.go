package faults

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"vertebra/cluster/placement"
)

// spreadTimeout is how long the shards of an import may take to reach the nodes that join.
const spreadTimeout = 30 * time.Minute

// bootstrapExpect returns the value of --bootstrap-expect for node k. After an import, the first node is a cluster of
// one, which the others join.
func (c Config) bootstrapExpect(k int) int {
	switch {
	case c.Import == nil:
		return c.Nodes
	case k == 0:
		return 1
	}
	return 0
}

// spreadImport adds the other nodes to the first one's cluster, and waits until they have their replicas.
func (l *Lab) spreadImport(ctx context.Context) error {
	adding, cancel := context.WithTimeout(ctx, ReadyTimeout)
	defer cancel()
	for _, n := range l.Nodes[1:] {
		if err := l.retryCommand(adding, "nodes/"+n.ID+"/add", map[string]any{}); err != nil {
			return err
		}
	}
	return l.WaitUntil(ctx, spreadTimeout, "the imported shards are spread over all nodes", l.Config.isSpread)
}

// isSpread reports whether all nodes have joined, every shard has its replicas, and no move remains.
func (c Config) isSpread(s placement.Status) bool {
	incomplete := func(shard placement.ShardStatus) bool { return len(shard.Replicas) < min(c.Replicas, c.Nodes) }
	return s.Healthy && s.Settled && len(s.Nodes) == c.Nodes && !slices.ContainsFunc(s.Shards, incomplete)
}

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
