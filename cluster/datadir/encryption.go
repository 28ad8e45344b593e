package datadir

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/consensus/pacing"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// resealEvery is how often a node looks for files that are encrypted with an old key. It also looks after each reload
// of the keys.
const resealEvery = time.Minute

// EncryptionStatus describes how a node's files are encrypted.
type EncryptionStatus struct {
	// On is true if the node has keys.
	On bool `json:"on"`
	// Newest is the key version used for new files.
	Newest uint32 `json:"newest,omitempty"`
	// Files counts files by key version, with 0 for unencrypted files. A version can be destroyed once no node counts
	// it.
	Files map[uint32]int `json:"files,omitempty"`
}

// storeDirs returns the store's subdirectories of a data directory.
func storeDirs(dir string) (subdirs []string) {
	for _, subdir := range []string{storage.StateDir, storage.LogDir, storage.ImportDir} {
		subdirs = append(subdirs, filepath.Join(dir, subdir))
	}
	return subdirs
}

// openDisk sets up the store's file system, with encryption if there are keys. It fails without changing anything if
// the keys do not match the directory. damaged reports a file whose encryption header is missing.
func (d *Dir) openDisk() (damaged *storage.DamageError, err error) {
	d.disk = d.config.FS
	if d.disk == nil {
		d.disk = storage.OSFS()
	}
	d.below = d.disk
	found, err := sealed.Check(d.below, d.config.Keys, d.config.EncryptExisting, storeDirs(d.config.Dir)...)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	if d.config.Keys != nil {
		d.sealed = sealed.New(d.below, d.config.Keys, sealed.Options{AllowUnencrypted: d.config.EncryptExisting})
		d.disk = d.sealed
	}
	if len(found) > 0 {
		part := storage.StateDir
		if filepath.Base(filepath.Dir(found[0])) == storage.LogDir {
			part = storage.LogDir
		}
		return &storage.DamageError{Folder: part, File: found[0], Reason: sealed.ErrHeader.Error()}, nil
	}
	return nil, nil
}

// ReloadKeys reloads the keys and starts re-encrypting files with the newest version.
func (d *Dir) ReloadKeys(ctx context.Context) error {
	if d.config.Keys == nil {
		return nil
	}
	status, err := d.Encryption()
	if err != nil {
		return err
	}
	var needed []sealed.Version
	for v := range status.Files {
		if v > 0 {
			needed = append(needed, sealed.Version(v))
		}
	}
	if err := d.config.Keys.Reload(ctx, needed); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	d.host.Log.Info("reloaded the encryption keys", "versions", d.config.Keys.String())
	select {
	case d.reseal <- struct{}{}:
	default:
	}
	return nil
}

// Encryption returns the current encryption status.
func (d *Dir) Encryption() (EncryptionStatus, error) {
	if d.sealed == nil {
		return EncryptionStatus{}, nil
	}
	s := EncryptionStatus{On: true, Newest: uint32(d.config.Keys.Newest()), Files: map[uint32]int{}}
	used, err := d.sealed.Usage(d.keptDirs()...)
	if err != nil {
		return s, fmt.Errorf("cluster: encryption: %w", err)
	}
	for v, files := range used.Files {
		s.Files[uint32(v)] += files
	}
	if used.Plain > 0 {
		s.Files[0] += used.Plain
	}
	ids, err := d.host.Index.FileIDs()
	if err != nil {
		return s, shard.FromIndex(err)
	}
	for _, id := range ids {
		if id != "" { // segments in memory have no id
			s.Files[uint32(sealed.VersionOf(id))]++
		}
	}
	return s, nil
}

// resealLoop re-encrypts files with the newest key.
func (d *Dir) resealLoop(ctx context.Context) {
	const soon = 250 * time.Millisecond
	for wait := soon; ; wait = pacing.Double(wait, resealEvery) {
		// A file that is renamed during a pass is skipped, so the remainder is retried soon.
		if err := d.resealAll(ctx); err != nil && ctx.Err() == nil {
			d.host.Log.Error("files are not all encrypted with the newest key yet", "error", err)
			wait = resealEvery
		} else if left, _ := d.Encryption(); left.older() == 0 {
			wait = resealEvery
		}
		select {
		case <-d.reseal:
			wait = soon
		case <-d.host.Clock.Base.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

func (d *Dir) resealAll(ctx context.Context) error {
	before, err := d.Encryption()
	if err != nil || before.older() == 0 {
		return err
	}
	d.host.Log.Info("encrypting files with the newest key", "files", before.older(), "version", before.Newest)
	if err := d.host.Store.RollLogs(); err != nil {
		return err
	}
	_, err = d.sealed.Reseal(ctx, sealed.ResealOptions{
		Dirs: d.keptDirs(), TempPath: filepath.Join(d.config.Dir, "reseal.draft"),
		Pace: func(ctx context.Context, bytes int) error {
			return d.host.Workers.Scheduler.WaitBytes(ctx, background.Scrub, bytes, background.NoLimit)
		},
	})
	if err := errors.Join(err, d.resealIndex(before.Newest)); err != nil {
		return err
	}
	after, err := d.Encryption()
	if err == nil && after.older() == 0 {
		d.host.Log.Info("no file needs an older key", "version", after.Newest)
	}
	return err
}

// older counts the files that are not encrypted with the newest key.
func (s EncryptionStatus) older() (count int) {
	for v, files := range s.Files {
		if v != s.Newest {
			count += files
		}
	}
	return count
}

func (d *Dir) resealIndex(newest uint32) error {
	ids, err := d.host.Index.FileIDs()
	if err != nil {
		return shard.FromIndex(err)
	}
	var old []string
	for _, id := range ids {
		if id != "" && uint32(sealed.VersionOf(id)) != newest {
			old = append(old, id)
		}
	}
	return shard.FromIndex(d.host.Index.Reseal(d.host.Background.Ctx, old))
}
