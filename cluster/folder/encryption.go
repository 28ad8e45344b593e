package folder

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// resealEvery is how often a node looks whether files need an older version of the key,
// beside whenever the keys were read anew.
const resealEvery = time.Minute

// EncryptionStatus says how a node's files are encrypted.
type EncryptionStatus struct {
	// On: there are keys.
	On bool `json:"on"`
	// Newest is the version that encrypts.
	Newest uint32 `json:"newest,omitempty"`
	// Files counts files by the version that they need; 0 stands for those that are in the
	// clear still. A version that no file of any node needs can be destroyed.
	Files map[uint32]int `json:"files,omitempty"`
}

// storeFolders are what the store keeps, below the data folder.
func storeFolders(dir string) (folders []string) {
	for _, folder := range []string{storage.StateFolder, storage.LogFolder, storage.ImportFolder} {
		folders = append(folders, filepath.Join(dir, folder))
	}
	return folders
}

// openDisk is what the store is opened on: the file system of the config, or one that
// encrypts what is on it. Keys that do not fit the folder are an error, and nothing is
// changed. damaged is a file that has lost its header.
func (f *Folder) openDisk() (damaged *storage.DamageError, err error) {
	f.disk = f.config.FS
	if f.disk == nil {
		f.disk = storage.MachineFS()
	}
	f.below = f.disk
	found, err := sealed.Check(f.below, f.config.Keys, f.config.EncryptExisting, storeFolders(f.config.Dir)...)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	if f.config.Keys != nil {
		f.sealed = sealed.New(f.below, f.config.Keys, sealed.Options{Adopt: f.config.EncryptExisting})
		f.disk = f.sealed
	}
	if len(found) > 0 {
		part := storage.StateFolder
		if filepath.Base(filepath.Dir(found[0])) == storage.LogFolder {
			part = storage.LogFolder
		}
		return &storage.DamageError{Folder: part, File: found[0], Reason: sealed.ErrHeader.Error()}, nil
	}
	return nil, nil
}

// ReloadKeys reads the keys anew, and has files brought to the newest version.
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
	f.Log.Info("the keys of what is on disk were read", "versions", f.config.Keys.String())
	select {
	case f.reseal <- struct{}{}:
	default:
	}
	return nil
}

// Encryption says how the node's files are encrypted now.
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
	ids, err := f.Index.FileIDs()
	if err != nil {
		return s, shard.FromIndex(err)
	}
	for _, id := range ids {
		if id != "" { // one in memory still
			s.Files[uint32(sealed.VersionOf(id))]++
		}
	}
	return s, nil
}

// resealLoop brings files to the newest version of the key.
func (f *Folder) resealLoop(ctx context.Context) {
	const soon = 250 * time.Millisecond
	for wait := soon; ; wait = min(2*wait, resealEvery) {
		// A file that is renamed meanwhile is passed over, so what is left is tried again soon.
		if err := f.resealAll(ctx); err != nil && ctx.Err() == nil {
			f.Log.Error("files are not all encrypted with the newest key yet", "error", err)
			wait = resealEvery
		} else if left, _ := f.Encryption(); left.older() == 0 {
			wait = resealEvery
		}
		select {
		case <-f.reseal:
			wait = soon
		case <-f.Clock.Base.After(wait):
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
	f.Log.Info("encrypting files with the newest key", "files", before.older(), "version", before.Newest)
	if err := f.Store.RollLogs(); err != nil {
		return err
	}
	_, err = f.sealed.Reseal(ctx, sealed.ResealOptions{
		Folders: f.keptFolders(), Draft: filepath.Join(f.config.Dir, "reseal.draft"),
		Pace: func(ctx context.Context, bytes int) error {
			return f.Scheduler.WaitBytes(ctx, background.Scrub, bytes, background.NoLimit)
		},
	})
	if err := errors.Join(err, f.resealIndex(before.Newest)); err != nil {
		return err
	}
	after, err := f.Encryption()
	if err == nil && after.older() == 0 {
		f.Log.Info("no file needs an older key", "version", after.Newest)
	}
	return err
}

// older counts the files that the newest version does not encrypt.
func (s EncryptionStatus) older() (count int) {
	for v, files := range s.Files {
		if v != s.Newest {
			count += files
		}
	}
	return count
}

func (f *Folder) resealIndex(newest uint32) error {
	ids, err := f.Index.FileIDs()
	if err != nil {
		return shard.FromIndex(err)
	}
	var old []string
	for _, id := range ids {
		if id != "" && uint32(sealed.VersionOf(id)) != newest {
			old = append(old, id)
		}
	}
	return shard.FromIndex(f.Index.Reseal(f.Ctx, old))
}
