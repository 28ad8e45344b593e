package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/consensus/pacing"
)

// importRecords creates the first node's data directory from the records. Unlike a load, that leaves no duplicate
// checks.
func (v *vertebra) importRecords(ctx context.Context, dir string, d data) error {
	lines := make([]byte, 0, len(d.keys)*(valueBytes+1))
	for i := range d.keys {
		lines = append(lines, d.value(i, uint64(i+1))...)
		lines = append(lines, '\n')
	}
	archive, id := filepath.Join(dir, "archive"), nodeID(0)
	arguments := append([]string{"import", "-", "--to", archive}, v.shardFlags()...)
	if err := runCommand(ctx, bytes.NewReader(lines), v.binary, arguments...); err != nil {
		return err
	}
	err := runCommand(ctx, nil, v.binary, "backup", "restore", archive, "--data", filepath.Join(dir, id),
		"--node-id", id, "--dc", centreName(0))
	if err != nil {
		return err
	}
	v.imported = true
	return os.RemoveAll(archive)
}

// replicate adds the other nodes to an imported cluster, and waits until each has a voter of every shard.
func (v *vertebra) replicate(ctx context.Context) error {
	admin := "--admin=" + v.admin[0].Admin
	for k := 1; k < voters; k++ {
		add := func(ctx context.Context) error {
			return runCommand(ctx, nil, v.binary, "cluster", "add", nodeID(k), admin)
		}
		if err := await(ctx, add); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	for pacing.Sleep(ctx, time.Second) {
		status, err := exec.CommandContext(ctx, v.binary, "cluster", "status", "--json", admin).Output()
		if err == nil && isReplicated(gjson.ParseBytes(status)) {
			return nil
		}
		for k, node := range v.nodes {
			if !node.Running() {
				return fmt.Errorf("%s exited with status %d", nodeID(k), node.ExitCode())
			}
		}
	}
	return fmt.Errorf("the imported records were not replicated: %w", ctx.Err())
}

func isReplicated(status gjson.Result) bool {
	for _, shard := range status.Get("shards").Array() {
		if len(shard.Get(`replicas.#(role=="voter")#`).Array()) < voters {
			return false
		}
	}
	return status.Get("settled").Bool()
}
