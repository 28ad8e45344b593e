package cluster_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// lookingClock speeds up a node's check that its data directory exists.
type lookingClock struct{ shard.SystemClock }

func (c lookingClock) After(d time.Duration) <-chan time.Time {
	if d == time.Second { // the check's interval
		d = time.Millisecond
	}
	return c.SystemClock.After(d)
}

// A node whose data directory is deleted fails instead of acknowledging writes that would be lost.
func TestANodeWithoutItsFolderFails(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(filepath.Join(t.TempDir(), "data"))
		config.Clock = lookingClock{}
		n := StartNode(t, config)
		if err := os.RemoveAll(config.Dir); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-n.Failed():
			if !errors.Is(err, storage.ErrDirReplaced) {
				t.Errorf("failed: %v", err)
			}
		case <-time.After(time.Minute):
			t.Fatal("it goes on")
		}
		if err := n.Close(); !errors.Is(err, storage.ErrDirReplaced) {
			t.Errorf("closed: %v", err)
		}
	})
}

// A standalone node that has lost its state fails instead of waiting for a snapshot.
func TestALoneNodeWithoutItsStateDoesNotStart(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(filepath.Join(t.TempDir(), "data"))
		CompactOften(&config)
		n := StartNode(t, config)
		Populate(t, n, 200)
		crashed := config
		crashed.Dir += ".crashed"
		Until(t, "the log is compacted", func() bool {
			first, _, err := n.Host().Store.Log(1).Bounds()
			return err == nil && first > 1
		})
		Pause(t, time.Nanosecond) // time passes only once the node is idle, so it renames no file during the copy
		if err := os.CopyFS(crashed.Dir, os.DirFS(config.Dir)); err != nil {
			t.Fatal(err)
		}
		CloseNode(t, n)
		if err := os.RemoveAll(filepath.Join(crashed.Dir, storage.StateDir)); err != nil {
			t.Fatal(err)
		}
		n, err := cluster.Start(t.Context(), crashed)
		if !errors.Is(err, base.ErrDamaged) {
			t.Errorf("started: %v", err)
		}
		if err == nil {
			_ = n.Close()
		}
	})
}

// A node whose log was deleted does not bootstrap. If every node were in that state, they would form an empty cluster.
func TestANodeWithoutItsLogFormsNoCluster(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		founder := func(c *cluster.Config) { c.Clock, c.Network.Expect = hastyClock{}, 1 }
		config := NetworkConfig(t, dir, "n1", founder)
		n := StartNode(t, config)
		Populate(t, n, 5)
		CloseNode(t, n)
		if err := os.RemoveAll(filepath.Join(config.Dir, storage.LogDir)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		config = NetworkConfig(t, dir, "n1", founder)
		config.Network.OnWaiting = func(string) { cancel() }
		n, err := cluster.Start(ctx, config)
		if err == nil {
			t.Error("it formed a cluster")
			CloseNode(t, n)
		} else if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
