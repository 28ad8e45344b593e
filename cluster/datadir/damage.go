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
	"vertebra/index"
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

// ErrDamaged means that a file in the data directory is corrupt.
var ErrDamaged = errors.New("cluster: the data folder is damaged")

// indexFolder holds the search index, and damagedFolder the data that was moved aside. damageNote is the file in which
// a node records corruption before it exits.
const (
	indexFolder   = "index"
	damagedFolder = "damaged"
	damageNote    = "damage.json"
)

// damage describes detected corruption.
type damage struct {
	Folder string    `json:"folder"`
	File   string    `json:"file"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

// ReportDamage records corruption and stops the node. It does not block, because it is called from database callbacks.
func (f *Folder) ReportDamage(folder, file, reason string) {
	d := damage{folder, file, reason, f.host.Clock.Base.Now()}
	if !f.damaged.CompareAndSwap(nil, &d) {
		return
	}
	f.host.Background.Run(func() {
		raw, err := json.Marshal(d)
		if err == nil {
			err = storage.WriteFile(f.below, filepath.Join(f.config.Dir, damageNote), raw)
		}
		if err != nil {
			f.host.Log.Error("cannot record the corruption", "error", err)
		}
		f.config.Fail(fmt.Errorf("%w: %s: %s", ErrDamaged, file, reason))
	})
}

// WrapIfDamaged wraps err in ErrDamaged if corruption has been detected.
func (f *Folder) WrapIfDamaged(err error) error {
	if d := f.damaged.Load(); d != nil {
		return fmt.Errorf("%w: %s: %s: %w", ErrDamaged, d.File, d.Reason, err)
	}
	return err
}

// readDamageNote returns the corruption that an earlier process recorded. If the record cannot be parsed, the location is
// unknown, so it reports the log, which causes everything to be moved aside.
func (f *Folder) readDamageNote() (*storage.DamageError, error) {
	note, err := f.below.Open(filepath.Join(f.config.Dir, damageNote))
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
	var d damage
	if err := json.Unmarshal(raw, &d); err != nil {
		d = damage{Folder: storage.LogDir, File: damageNote, Reason: "the record of corruption is itself corrupt"}
	}
	return &storage.DamageError{Folder: d.Folder, File: d.File, Reason: d.Reason}, nil
}

// openStore moves any corrupt data aside and opens the store.
func (f *Folder) openStore() error {
	found, err := f.openDisk()
	if err != nil {
		return err
	}
	noted, err := f.readDamageNote()
	if err != nil {
		return err
	}
	if found == nil {
		found = noted
	}
	if found != nil { // the process that found it may still have the files open
		if err := storage.CheckNotInUse(f.below, f.config.Dir); err != nil {
			return fmt.Errorf("cluster: %w", err)
		}
	}
	for tries := 0; tries < 3; tries++ { // first the state may turn out corrupt, then the log
		if found != nil {
			if err := f.quarantine(found); err != nil {
				return err
			}
		}
		var err error
		f.host.Store, err = storage.Open(f.config.Dir, storage.Options{
			FS: f.disk, CacheBytes: f.config.CacheBytes, MemTableBytes: f.config.MemTableBytes,
			Logger: f.host.Log, Pacing: f.storePacing(),
			UnsafeSkipLogSync: f.config.UnsafeSkipLogSync, WaitForSpace: f.config.WaitForSpace,
			Events: storage.Events{Damaged: func(d *storage.DamageError) { f.ReportDamage(d.Folder, d.File, d.Reason) }},
		})
		found = nil
		if errors.Is(err, syscall.ENOSPC) && f.config.WaitForSpace != nil { // a failed sync cannot be retried: reopen
			f.config.WaitForSpace()
			tries--
			continue
		}
		if !errors.As(err, &found) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrDamaged, found)
}

// quarantine moves the corrupt part aside, with everything that depends on it.
func (f *Folder) quarantine(d *storage.DamageError) error {
	f.host.Log.Error("damage on disk", "file", d.File, "reason", d.Reason, "part", d.Folder)
	f.CountDamage(d.Folder)
	if d.Folder != indexFolder && f.config.Standalone {
		return fmt.Errorf("%w: %w: no other node has the data: restore the folder from a backup", ErrDamaged, d)
	}
	folders := []string{storage.ImportDir, storage.StateDir}
	switch d.Folder {
	case indexFolder:
		folders = nil
	case storage.LogDir:
		// The directories in Config.ExtraDirs belong to the former raft server too. The audit log cannot be opened under a
		// new identity, and would keep the node from starting.
		folders = append(append(folders, f.config.Beside...), storage.LogDir)
	}
	if err := f.moveAside(folders); err != nil {
		return fmt.Errorf("cluster: moving corrupt data aside: %w", err)
	}
	// The search index would be ahead of the rebuilt state.
	if err := os.RemoveAll(filepath.Join(f.config.Dir, indexFolder)); err != nil {
		return err
	}
	err := f.below.Remove(filepath.Join(f.config.Dir, damageNote))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f.host.Log.Warn("moved corrupt data aside; rebuilding it", "part", d.Folder, "into", filepath.Join(f.config.Dir, damagedFolder))
	return nil
}

// moveAside moves directories into damagedFolder for later diagnosis, replacing earlier ones. The log must come last:
// while it is in place the votes are kept, and the next start detects an interrupted move.
func (f *Folder) moveAside(folders []string) error {
	if len(folders) == 0 {
		return nil
	}
	fs, root := f.below, filepath.Join(f.config.Dir, damagedFolder)
	if err := storage.MakeDir(fs, root); err != nil {
		return err
	}
	for _, folder := range folders {
		from, to := filepath.Join(f.config.Dir, folder), filepath.Join(root, folder)
		if _, err := fs.Stat(from); errors.Is(err, os.ErrNotExist) {
			if folder != storage.LogDir {
				continue
			}
			if err := storage.MakeDir(fs, to); err != nil { // [MayBootstrap] looks for it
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
	if err := fs.Remove(filepath.Join(f.config.Dir, "sums")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return storage.SyncDirs(fs, root, f.config.Dir)
}

// MayBootstrap reports whether the node may bootstrap a cluster. It may not if its log was moved aside: if that happened on
// every node, they would form an empty cluster.
func (f *Folder) MayBootstrap() (bool, error) {
	_, err := f.below.Stat(filepath.Join(f.config.Dir, damagedFolder, storage.LogDir))
	if errors.Is(err, os.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// openIndex opens the search index. If the index is corrupt, outdated or wrongly encrypted, it is deleted and later
// rebuilt from the state.
func (f *Folder) openIndex(o index.Options) error {
	err := f.tryOpenIndex(o)
	if err == nil {
		return nil
	}
	if errors.Is(err, index.ErrOutdated) {
		f.host.Log.Info("the search index has an old format; rebuilding it in the background")
	} else {
		f.host.Log.Error("rebuilding the search index", "error", err)
		f.CountDamage(indexFolder)
	}
	if err := os.RemoveAll(o.Dir); err != nil {
		return err
	}
	return f.tryOpenIndex(o)
}

// tryOpenIndex opens the search index, which reads all of its files. It recovers from the panics that corrupt data
// can cause in bleve.
func (f *Folder) tryOpenIndex(o index.Options) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", index.ErrDamaged, r)
		}
	}()
	o.Pace = func(int) error { return f.host.Background.Ctx.Err() }
	o.OnBroken = func(err error) { f.ReportDamage(indexFolder, indexFolder, err.Error()) }
	f.host.Index, err = index.Open(o)
	return err
}

// scrubEvery is the pause between two scrubs.
const scrubEvery = 24 * time.Hour

// Scrub reads all data on disk and records any corruption.
func (f *Folder) Scrub(ctx context.Context) {
	began := f.host.Clock.Base.Now()
	pace := func(ctx context.Context, bytes int) error {
		return f.host.Workers.Scheduler.WaitBytes(ctx, background.Scrub, bytes, background.NoLimit)
	}
	err := f.host.Store.Scrub(ctx, pace)
	if d := (*storage.DamageError)(nil); errors.As(err, &d) {
		f.ReportDamage(d.Folder, d.File, d.Reason)
		return
	}
	if err == nil {
		err = f.host.Index.Verify(ctx, pace)
		if errors.Is(err, index.ErrDamaged) {
			f.ReportDamage(indexFolder, err.Error(), "checksum mismatch")
			return
		}
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		f.host.Log.Error("the scrub could not read all data", "error", err)
	default:
		f.scrubbed.SetToCurrentTime()
		f.host.Log.Debug("the scrub found no corruption", "seconds", f.host.Clock.Base.Now().Sub(began).Seconds())
	}
}
