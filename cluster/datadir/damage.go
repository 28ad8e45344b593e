package datadir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/index/engine"
	"vertebra/storage"
)

// Corruption is detected at startup, on a read, or by the scrub. A running node records the file and exits, because it
// cannot know what else it has read from that file. On the next start it moves the corrupt part aside:
//
//   - The search index is deleted and rebuilt from the state.
//   - The state is rebuilt from the log, or from another replica if the log has been compacted. The log and its votes
//     are kept.
//   - A corrupt log may have lost votes, so everything is moved aside, and the node rejoins as a new raft server with
//     an empty disk. It then never bootstraps a cluster, whatever its settings are.
//
// A standalone node cannot rebuild its state or log. It refuses to start and names the file.

// indexDir holds the search index, and damagedDir the data that was moved aside. damageNote is the file in which
// a node records corruption before it exits.
const (
	indexDir   = "index"
	damagedDir = "damaged"
	damageNote = "damage.json"
)

// damage describes detected corruption.
type damage struct {
	Folder string    `json:"folder"`
	File   string    `json:"file"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

// ReportDamage records corruption and stops the node. It does not block, because it is called from database callbacks.
func (d *Dir) ReportDamage(subdir, file, reason string) {
	corrupt := damage{subdir, file, reason, d.host.Clock.Base.Now()}
	if !d.damaged.CompareAndSwap(nil, &corrupt) {
		return
	}
	d.host.Background.Run(func() {
		if err := d.writeDamageNote(corrupt); err != nil {
			d.host.Log.Error("cannot record the corruption", "error", err)
		}
		d.config.Fail(fmt.Errorf("%w: %s: %s", base.ErrDamaged, file, reason))
	})
}

// SetAside makes the next start treat the directory as one with a corrupt log, because it has lost votes too.
func (d *Dir) SetAside(reason string) error {
	return d.writeDamageNote(damage{storage.LogDir, d.config.Dir, reason, d.host.Clock.Base.Now()})
}

func (d *Dir) writeDamageNote(corrupt damage) error {
	raw, err := json.Marshal(corrupt)
	if err != nil {
		return err
	}
	return storage.WriteFile(d.below, filepath.Join(d.config.Dir, damageNote), raw)
}

// WrapIfDamaged wraps err in ErrDamaged if corruption has been detected.
func (d *Dir) WrapIfDamaged(err error) error {
	if corrupt := d.damaged.Load(); corrupt != nil {
		return fmt.Errorf("%w: %s: %s: %w", base.ErrDamaged, corrupt.File, corrupt.Reason, err)
	}
	return err
}

// readDamageNote returns the corruption that an earlier process recorded. If the record cannot be parsed, the location is
// unknown, so it reports the log, which causes everything to be moved aside.
func (d *Dir) readDamageNote() (*storage.DamageError, error) {
	note, err := d.below.Open(filepath.Join(d.config.Dir, damageNote))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	raw, err := io.ReadAll(io.LimitReader(note, 64<<10))
	if err := errors.Join(err, note.Close()); err != nil {
		return nil, err
	}
	var corrupt damage
	if err := json.Unmarshal(raw, &corrupt); err != nil {
		corrupt = damage{Folder: storage.LogDir, File: damageNote, Reason: "the record of corruption is itself corrupt"}
	}
	return &storage.DamageError{Folder: corrupt.Folder, File: corrupt.File, Reason: corrupt.Reason}, nil
}

// openStore moves any corrupt data aside and opens the store.
func (d *Dir) openStore() error {
	found, err := d.openDisk()
	if err != nil {
		return err
	}
	noted, err := d.readDamageNote()
	if err != nil {
		return err
	}
	if found == nil {
		found = noted
	}
	if found != nil { // the process that found it may still have the files open
		if err := storage.CheckNotInUse(d.below, d.config.Dir); err != nil {
			return fmt.Errorf("cluster: %w", err)
		}
	}
	for tries := 0; tries < 3; tries++ { // first the state may turn out corrupt, then the log
		if found != nil {
			if err := d.quarantine(found); err != nil {
				return err
			}
		}
		var err error
		d.host.Store, err = storage.Open(d.config.Dir, storage.Options{
			FS: d.disk, CacheBytes: d.config.CacheBytes, MemTableBytes: d.config.MemTableBytes,
			Cores:  d.host.Workers.Scheduler.Cores(),
			Logger: d.host.Log, Pacing: storePacing(d.host.Background.Ctx, d.host.Workers.Scheduler),
			UnsafeSkipLogSync: d.config.UnsafeSkipLogSync, WaitForSpace: d.config.WaitForSpace,
			Events: storage.Events{Damaged: func(corrupt *storage.DamageError) { d.ReportDamage(corrupt.Folder, corrupt.File, corrupt.Reason) }},
		})
		found = nil
		if errors.Is(err, syscall.ENOSPC) && d.config.WaitForSpace != nil { // a failed sync cannot be retried: reopen
			d.config.WaitForSpace()
			tries--
			continue
		}
		if !errors.As(err, &found) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", base.ErrDamaged, found)
}

// quarantine moves the corrupt part aside, with everything that depends on it.
func (d *Dir) quarantine(corrupt *storage.DamageError) error {
	d.host.Log.Error("damage on disk", "file", corrupt.File, "reason", corrupt.Reason, "part", corrupt.Folder)
	d.CountDamage(corrupt.Folder)
	if corrupt.Folder != indexDir && d.config.Standalone {
		return fmt.Errorf("%w: %w: no other node has the data: restore the folder from a backup", base.ErrDamaged, corrupt)
	}
	subdirs := []string{storage.ImportDir, storage.StateDir}
	switch corrupt.Folder {
	case indexDir:
		subdirs = nil
	case storage.LogDir:
		// The directories in Config.ExtraDirs belong to the former raft server too. The audit log cannot be opened under a
		// new identity, and would keep the node from starting.
		subdirs = append(append(subdirs, d.config.Beside...), storage.LogDir)
	}
	if err := d.moveAside(subdirs); err != nil {
		return fmt.Errorf("cluster: moving corrupt data aside: %w", err)
	}
	// The search index would be ahead of the rebuilt state.
	if err := os.RemoveAll(filepath.Join(d.config.Dir, indexDir)); err != nil {
		return err
	}
	err := d.below.Remove(filepath.Join(d.config.Dir, damageNote))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	d.host.Log.Warn("moved corrupt data aside; rebuilding it", "part", corrupt.Folder, "into", filepath.Join(d.config.Dir, damagedDir))
	return nil
}

// moveAside moves directories into damagedDir for later diagnosis, replacing earlier ones. The log must come last:
// while it is in place the votes are kept, and the next start detects an interrupted move.
func (d *Dir) moveAside(subdirs []string) error {
	if len(subdirs) == 0 {
		return nil
	}
	fs, root := d.below, filepath.Join(d.config.Dir, damagedDir)
	if err := storage.MakeDir(fs, root); err != nil {
		return err
	}
	for _, subdir := range subdirs {
		from, to := filepath.Join(d.config.Dir, subdir), filepath.Join(root, subdir)
		if _, err := fs.Stat(from); errors.Is(err, os.ErrNotExist) {
			if subdir != storage.LogDir {
				continue
			}
			if err := storage.MakeDir(fs, to); err != nil { // [Dir.MayBootstrap] looks for it
				return err
			}
			continue
		}
		if err := fs.RemoveAll(to); err != nil {
			return err
		}
		if err := fs.Rename(from, to); err != nil {
			return err
		}
	}
	// The checksums written at a clean shutdown describe files that have just been moved.
	if err := fs.Remove(filepath.Join(d.config.Dir, "sums")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return storage.SyncDirs(fs, root, d.config.Dir)
}

// MayBootstrap reports whether the node may bootstrap a cluster. It may not if its log was moved aside: if that happened on
// every node, they would form an empty cluster.
func (d *Dir) MayBootstrap() (bool, error) {
	_, err := d.below.Stat(filepath.Join(d.config.Dir, damagedDir, storage.LogDir))
	if errors.Is(err, os.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// openIndex opens the search index. If the index is corrupt, outdated or wrongly encrypted, it is deleted and later
// rebuilt from the state.
func (d *Dir) openIndex(o engine.Options) error {
	err := d.tryOpenIndex(o)
	if err == nil {
		return nil
	}
	if errors.Is(err, index.ErrOutdated) {
		d.host.Log.Info("the search index has an old format; rebuilding it in the background")
	} else {
		d.host.Log.Error("rebuilding the search index", "error", err)
		d.CountDamage(indexDir)
	}
	if err := os.RemoveAll(o.Dir); err != nil {
		return err
	}
	return d.tryOpenIndex(o)
}

// tryOpenIndex opens the search index, which reads all of its files. It recovers from the panics that corrupt data
// can cause in bleve.
func (d *Dir) tryOpenIndex(o engine.Options) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", index.ErrDamaged, r)
		}
	}()
	o.Pace = func(int) error { return d.host.Background.Ctx.Err() }
	o.OnBroken = func(err error) { d.ReportDamage(indexDir, indexDir, err.Error()) }
	d.host.Index, err = engine.Open(o)
	return err
}

// scrubEvery is the pause between two scrubs.
const scrubEvery = 24 * time.Hour

// Scrub reads all data on disk and records any corruption.
func (d *Dir) Scrub(ctx context.Context) {
	began := d.host.Clock.Base.Now()
	pace := func(ctx context.Context, bytes int) error {
		return d.host.Workers.Scheduler.WaitBytes(ctx, background.Scrub, bytes, background.NoLimit)
	}
	err := d.host.Store.Scrub(ctx, pace)
	if corrupt := (*storage.DamageError)(nil); errors.As(err, &corrupt) {
		d.ReportDamage(corrupt.Folder, corrupt.File, corrupt.Reason)
		return
	}
	if err == nil {
		err = d.host.Index.Verify(ctx, pace)
		if errors.Is(err, index.ErrDamaged) {
			d.ReportDamage(indexDir, err.Error(), "checksum mismatch")
			return
		}
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		d.host.Log.Error("the scrub could not read all data", "error", err)
	default:
		d.scrubbed.SetToCurrentTime()
		d.host.Log.Debug("the scrub found no corruption", "seconds", d.host.Clock.Base.Now().Sub(began).Seconds())
	}
}
