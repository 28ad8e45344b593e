package recovery

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/health"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// trialDir is the scratch store of a trial restore, within the data directory.
const trialDir = "trial-restore"

// Trial restores single shards beside a running node, to prove that a backup works. It uses the same code as a real
// restore. Its methods share one scratch store, and must not be called concurrently.
type Trial struct {
	// NodeID names the node in errors.
	NodeID string
	// Dir is the data directory. FS defaults to the operating system's. If set, Keys encrypt the scratch store.
	Dir  string
	FS   storage.FS
	Keys *sealed.Keyring
	// Thresholds are the levels of free space at which the node rejects writes.
	Thresholds health.DiskThresholds
	// WaitForSpace blocks a write to a full disk, which would otherwise be fatal.
	WaitForSpace func()
}

func (t Trial) fs() storage.FS {
	if t.FS == nil {
		return storage.OSFS()
	}
	return t.FS
}

// Clean removes the scratch store, which a crash may have left behind.
func (t Trial) Clean() error {
	dir := filepath.Join(t.Dir, trialDir)
	if _, err := t.fs().Stat(dir); err != nil {
		return nil
	}
	return t.fs().RemoveAll(dir)
}

// checkSpace returns an error if using the given number of bytes would bring the node close to rejecting writes.
func (t Trial) checkSpace(bytes uint64) error {
	usage, err := storage.DiskUsageOf(t.FS, t.Dir)
	if err != nil || usage.Total == 0 {
		return nil // an in-memory file system has no size
	}
	floor, _, _ := t.Thresholds.Levels(usage.Total)
	if needed := bytes + 2*floor; usage.Available < needed {
		return fmt.Errorf("%s needs %d MiB of free disk space and has %d", t.NodeID, needed>>20, usage.Available>>20)
	}
	return nil
}

// Restore loads a chain up to a cut and discards the result. It stops if the disk runs short of space.
func (t Trial) Restore(ctx context.Context, chain archive.Contents, to archive.ShardCut) error {
	// The log is compressed, and compactions need space too.
	if err := errors.Join(t.Clean(), t.checkSpace(chain.Manifest.Bytes()+4*uint64(chain.LogBytes))); err != nil {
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
	options := storage.Options{FS: t.fs(), CacheBytes: 8 << 20, MemTableBytes: 16 << 20, WaitForSpace: t.WaitForSpace}
	if t.Keys != nil {
		options.FS = sealed.New(options.FS, t.Keys, sealed.Options{})
	}
	store, err := storage.Open(filepath.Join(t.Dir, trialDir), options)
	if err == nil {
		_, err = loadShardWith(ctx, store, chain, to, (*storage.Importer).Add) // which checks every record
		err = errors.Join(err, store.Close())
	}
	return errors.Join(err, t.Clean())
}
