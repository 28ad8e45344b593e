package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// trialDir is the scratch store of a trial restore, within the data directory.
const trialDir = "trial-restore"

// trialRestorer restores single shards to prove that a backup works. It uses the same code as a real restore.
type trialRestorer struct {
	config *Config
	// awaitSpace blocks a write to a full disk, which would otherwise be fatal.
	awaitSpace func()
}

func (t trialRestorer) fs() storage.FS {
	if t.config.FS == nil {
		return storage.OSFS()
	}
	return t.config.FS
}

// clean removes the scratch store, which a crash may have left behind.
func (t trialRestorer) clean() error {
	dir := filepath.Join(t.config.Dir, trialDir)
	if _, err := t.fs().Stat(dir); err != nil {
		return nil
	}
	return t.fs().RemoveAll(dir)
}

// checkSpace returns an error if using the given number of bytes would bring the node close to rejecting writes.
func (t trialRestorer) checkSpace(bytes uint64) error {
	usage, err := storage.DiskUsageOf(t.config.FS, t.config.Dir)
	if err != nil || usage.Total == 0 {
		return nil // an in-memory file system has no size
	}
	floor, _, _ := shard.DiskThresholds{Floor: t.config.DiskFloorBytes}.Levels(usage.Total)
	if needed := bytes + 2*floor; usage.Available < needed {
		return fmt.Errorf("%s needs %d MiB of free disk space and has %d", t.config.NodeID, needed>>20, usage.Available>>20)
	}
	return nil
}

func (t trialRestorer) restore(ctx context.Context, chain archive.Contents, to archive.ShardCut) error {
	// The log is compressed, and compactions need space too.
	if err := errors.Join(t.clean(), t.checkSpace(chain.Manifest.Bytes()+4*uint64(chain.LogBytes))); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
				if err := t.checkSpace(0); err != nil {
					cancel(err)
				}
			}
		}
	}()
	options := storage.Options{FS: t.fs(), CacheBytes: 8 << 20, MemTableBytes: 16 << 20, WaitForSpace: t.awaitSpace}
	if t.config.Keys != nil {
		options.FS = sealed.New(options.FS, t.config.Keys, sealed.Options{})
	}
	store, err := storage.Open(filepath.Join(t.config.Dir, trialDir), options)
	if err == nil {
		_, err = loadShard(ctx, store, chain, to)
		err = errors.Join(err, store.Close())
	}
	return errors.Join(err, t.clean())
}
