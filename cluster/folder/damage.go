package folder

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

// What is on disk and is not what was written: noticed when the node starts, when it is
// read, or when the scrub comes by; never answered with. A node that notices it while it
// runs notes the file and ends, since nobody can say what else of it was read before. When
// it starts again, what is damaged is put aside and comes anew from others:
//
//	search index   is made from state; the folder is removed.
//	state          comes from the log, and where that begins later from another replica
//	               (restore.go). The log is kept, and with it every vote.
//	log            what it forgets nobody can say: the node must not vote with it. All is
//	               put aside, and the node comes back as one whose disk was emptied, as
//	               another raft server. It forms no cluster then, whatever it is told.
//
// A node without others has nobody to get anything from: it refuses to start, and names
// the file.

// ErrDamaged: a file of the data folder is damaged.
var ErrDamaged = errors.New("cluster: the data folder is damaged")

// indexFolder has the search index, damagedFolder what was put aside, damageNote what a
// node noticed that then ended.
const (
	indexFolder   = "index"
	damagedFolder = "damaged"
	damageNote    = "damage.json"
)

// damage is what was noticed.
type damage struct {
	Folder string    `json:"folder"`
	File   string    `json:"file"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

// Noticed is told of damage while the node runs. It returns at once: databases call it.
func (f *Folder) Noticed(folder, file, reason string) {
	d := damage{folder, file, reason, f.Clock.Base.Now()}
	if !f.damaged.CompareAndSwap(nil, &d) {
		return
	}
	f.Run(func() {
		raw, err := json.Marshal(d)
		if err == nil {
			err = storage.WriteFile(f.below, filepath.Join(f.config.Dir, damageNote), raw)
		}
		if err != nil {
			f.Log.Error("damage was not noted", "error", err)
		}
		f.config.Fail(fmt.Errorf("%w: %s: %s", ErrDamaged, file, reason))
	})
}

// OrDamaged says of an error that damage is behind it, when some was noticed.
func (f *Folder) OrDamaged(err error) error {
	if d := f.damaged.Load(); d != nil {
		return fmt.Errorf("%w: %s: %s: %w", ErrDamaged, d.File, d.Reason, err)
	}
	return err
}

// recallDamage reads the note of a node that ended. A note that cannot be read says that
// there was damage, and not where: all is put aside.
func (f *Folder) recallDamage() (*storage.DamageError, error) {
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
		d = damage{Folder: storage.LogFolder, File: damageNote, Reason: "the note of damage is itself damaged"}
	}
	return &storage.DamageError{Folder: d.Folder, File: d.File, Reason: d.Reason}, nil
}

// openSound opens the store, after what is damaged of it was put aside.
func (f *Folder) openSound() error {
	found, err := f.openDisk()
	if err != nil {
		return err
	}
	noted, err := f.recallDamage()
	if err != nil {
		return err
	}
	if found == nil {
		found = noted
	}
	if found != nil { // by a process that may not have come to its end: what it has open stays there
		if err := storage.InUse(f.below, f.config.Dir); err != nil {
			return fmt.Errorf("cluster: %w", err)
		}
	}
	for tries := 0; tries < 3; tries++ { // state may be damaged, and then the log
		if found != nil {
			if err := f.putAside(found); err != nil {
				return err
			}
		}
		var err error
		f.Store, err = storage.Open(f.config.Dir, storage.Options{
			FS: f.disk, CacheBytes: f.config.CacheBytes, MemTableBytes: f.config.MemTableBytes,
			Logger: f.Log, Pacing: f.storePacing(),
			UnsafeSkipLogSync: f.config.UnsafeSkipLogSync, AwaitRoom: f.config.AwaitRoom,
			Events: storage.Events{Damaged: func(d *storage.DamageError) { f.Noticed(d.Folder, d.File, d.Reason) }},
		})
		found = nil
		if errors.Is(err, syscall.ENOSPC) && f.config.AwaitRoom != nil { // of a sync, which is never repeated: the store is opened anew
			f.config.AwaitRoom()
			tries--
			continue
		}
		if !errors.As(err, &found) {
			return err
		}
	}
	return fmt.Errorf("%w: %w", ErrDamaged, found)
}

// putAside takes what is damaged out of the way, and what does not go without it.
func (f *Folder) putAside(d *storage.DamageError) error {
	f.Log.Error("damage on disk", "file", d.File, "reason", d.Reason, "part", d.Folder)
	f.Count(d.Folder)
	if d.Folder != indexFolder && f.config.Alone {
		return fmt.Errorf("%w: %w: no other node has the data: restore the folder from a backup", ErrDamaged, d)
	}
	folders := []string{storage.ImportFolder, storage.StateFolder}
	switch d.Folder {
	case indexFolder:
		folders = nil
	case storage.LogFolder:
		// What others keep beside it is the former raft server's, too: an audit log cannot be
		// opened under another name, and the node could not start.
		folders = append(append(folders, f.config.Beside...), storage.LogFolder)
	}
	if err := f.moveAside(folders); err != nil {
		return fmt.Errorf("cluster: putting aside what is damaged: %w", err)
	}
	// The search index is of the state that went: its positions would be too far.
	if err := os.RemoveAll(filepath.Join(f.config.Dir, indexFolder)); err != nil {
		return err
	}
	err := f.below.Remove(filepath.Join(f.config.Dir, damageNote))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f.Log.Warn("what is damaged was put aside, and comes anew", "part", d.Folder, "into", filepath.Join(f.config.Dir, damagedFolder))
	return nil
}

// moveAside keeps what was put aside last, for who wants to know what happened. The log
// goes last: while it is there, so are the votes, and what became of the rest is seen
// at the next start.
func (f *Folder) moveAside(folders []string) error {
	if len(folders) == 0 {
		return nil
	}
	fs, root := f.below, filepath.Join(f.config.Dir, damagedFolder)
	if err := storage.MakeFolder(fs, root); err != nil {
		return err
	}
	for _, folder := range folders {
		from, to := filepath.Join(f.config.Dir, folder), filepath.Join(root, folder)
		if _, err := fs.Stat(from); errors.Is(err, os.ErrNotExist) {
			if folder != storage.LogFolder {
				continue
			}
			if err := storage.MakeFolder(fs, to); err != nil { // founds looks for it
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
	// The checksums of an orderly end are of files that are not there any more.
	if err := fs.Remove(filepath.Join(f.config.Dir, "sums")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return storage.SyncFolders(fs, root, f.config.Dir)
}

// Founds reports whether the node may form a cluster with others. One whose log was put aside may not: were all of
// them in that state, they would form one without any data.
func (f *Folder) Founds() (bool, error) {
	_, err := f.below.Stat(filepath.Join(f.config.Dir, damagedFolder, storage.LogFolder))
	if errors.Is(err, os.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// openIndex opens the search index. Where its files are not what was written, or not
// encrypted as they ought to be, it is made anew from state.
func (f *Folder) openIndex(o index.Options) error {
	err := f.openSoundIndex(o)
	if err == nil {
		return nil
	}
	if errors.Is(err, index.ErrOutdated) {
		f.Log.Info("the search index is of an earlier build, and is made anew beside the node's work")
	} else {
		f.Log.Error("the search index is made anew", "error", err)
		f.Count(indexFolder)
	}
	if err := os.RemoveAll(o.Dir); err != nil {
		return err
	}
	return f.openSoundIndex(o)
}

// openSoundIndex opens the search index, which reads all of it. What bleve makes of damaged
// bytes may be a panic.
func (f *Folder) openSoundIndex(o index.Options) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", index.ErrDamaged, r)
		}
	}()
	o.Pace = func(int) error { return f.Ctx.Err() }
	o.OnBroken = func(err error) { f.Noticed(indexFolder, indexFolder, err.Error()) }
	f.Index, err = index.Open(o)
	return err
}

// scrubEvery is how long a node rests between two readings of all that it has on disk.
const scrubEvery = 24 * time.Hour

// Scrub reads everything on disk, and notes what is not what was written.
func (f *Folder) Scrub(ctx context.Context) {
	began := f.Clock.Base.Now()
	pace := func(ctx context.Context, bytes int) error {
		return f.Scheduler.WaitBytes(ctx, background.Scrub, bytes, background.NoLimit)
	}
	err := f.Store.Scrub(ctx, pace)
	if d := (*storage.DamageError)(nil); errors.As(err, &d) {
		f.Noticed(d.Folder, d.File, d.Reason)
		return
	}
	if err == nil {
		err = f.Index.Verify(ctx, pace)
		if errors.Is(err, index.ErrDamaged) {
			f.Noticed(indexFolder, err.Error(), "its checksum is another")
			return
		}
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		f.Log.Error("what is on disk could not all be read", "error", err)
	default:
		f.scrubbed.SetToCurrentTime()
		f.Log.Debug("everything on disk is what was written", "seconds", f.Clock.Base.Now().Sub(began).Seconds())
	}
}
