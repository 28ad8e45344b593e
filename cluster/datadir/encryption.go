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

// storeFolders returns the store's subdirectories of a data directory.
func storeFolders(dir string) (folders []string) {
	for _, folder := range []string{storage.StateDir, storage.LogDir, storage.ImportDir} {
		folders = append(folders, filepath.Join(dir, folder))
	}
	return folders
}

// openDisk sets up the store's file system, with encryption if there are keys. It fails without changing anything if
// the keys do not match the directory. damaged reports a file whose encryption header is missing.
func (f *Folder) openDisk() (damaged *storage.DamageError, err error) {
	f.disk = f.config.FS
	if f.disk == nil {
		f.disk = storage.OSFS()
	}
	f.below = f.disk
	found, err := sealed.Check(f.below, f.config.Keys, f.config.EncryptExisting, storeFolders(f.config.Dir)...)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	if f.config.Keys != nil {
		f.sealed = sealed.New(f.below, f.config.Keys, sealed.Options{AllowUnencrypted: f.config.EncryptExisting})
		f.disk = f.sealed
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
func (f *Folder) ReloadKeys(ctx context.Context) error {
	if f.config.Keys == nil {
		return nil
	}
	status, err := f.Encryption()
	if err != nil {
		return err
	}
	var needed []sealed.Version
	for v := range status.Files {
		if v > 0 {
			needed = append(needed, sealed.Version(v))
		}
	}
	if err := f.config.Keys.Reload(ctx, needed); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	f.host.Log.Info("reloaded the encryption keys", "versions", f.config.Keys.String())
	select {
	case f.reseal <- struct{}{}:
	default:
	}
	return nil
}

// Encryption returns the current encryption status.
func (f *Folder) Encryption() (EncryptionStatus, error) {
	if f.sealed == nil {
		return EncryptionStatus{}, nil
	}
	s := EncryptionStatus{On: true, Newest: uint32(f.config.Keys.Newest()), Files: map[uint32]int{}}
	used, err := f.sealed.Usage(f.keptFolders()...)
	if err != nil {
		return s, fmt.Errorf("cluster: encryption: %w", err)
	}
	for v, files := range used.Files {
		s.Files[uint32(v)] += files
	}
	if used.Plain > 0 {
		s.Files[0] += used.Plain
	}
	ids, err := f.host.Index.FileIDs()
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
func (f *Folder) resealLoop(ctx context.Context) {
	const soon = 250 * time.Millisecond
	for wait := soon; ; wait = pacing.Double(wait, resealEvery) {
		// A file that is renamed during a pass is skipped, so the remainder is retried soon.
		if err := f.resealAll(ctx); err != nil && ctx.Err() == nil {
			f.host.Log.Error("files are not all encrypted with the newest key yet", "error", err)
			wait = resealEvery
		} else if left, _ := f.Encryption(); left.older() == 0 {
			wait = resealEvery
		}
		select {
		case <-f.reseal:
			wait = soon
		case <-f.host.Clock.Base.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

func (f *Folder) resealAll(ctx context.Context) error {
	before, err := f.Encryption()
	if err != nil || before.older() == 0 {
		return err
	}
	f.host.Log.Info("encrypting files with the newest key", "files", before.older(), "version", before.Newest)
	if err := f.host.Store.RollLogs(); err != nil {
		return err
	}
	_, err = f.sealed.Reseal(ctx, sealed.ResealOptions{
		Dirs: f.keptFolders(), TempPath: filepath.Join(f.config.Dir, "reseal.draft"),
		Pace: func(ctx context.Context, bytes int) error {
			return f.host.Workers.Scheduler.WaitBytes(ctx, background.Scrub, bytes, background.NoLimit)
		},
	})
	if err := errors.Join(err, f.resealIndex(before.Newest)); err != nil {
		return err
	}
	after, err := f.Encryption()
	if err == nil && after.older() == 0 {
		f.host.Log.Info("no file needs an older key", "version", after.Newest)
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

func (f *Folder) resealIndex(newest uint32) error {
	ids, err := f.host.Index.FileIDs()
	if err != nil {
		return shard.FromIndex(err)
	}
	var old []string
	for _, id := range ids {
		if id != "" && uint32(sealed.VersionOf(id)) != newest {
			old = append(old, id)
		}
	}
	return shard.FromIndex(f.host.Index.Reseal(f.host.Background.Ctx, old))
}
