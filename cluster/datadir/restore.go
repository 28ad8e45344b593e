package datadir

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Restore describes a restore in progress. It is stored in the directory until the restore ends, so that no node starts
// there and a retry after a crash uses the same values.
type Restore struct {
	Recovery
	// Of describes the cluster and the point in time.
	Of     string        `json:"of"`
	Source RestoreSource `json:"source,omitzero"`
	// Loaded is set when a node has all of its share of a restore. It may then start, and ends the restore once it has
	// found the other nodes. Earlier releases still reject the directory.
	Loaded bool `json:"loaded,omitempty"`
}

// RestoreSource records how a restore's request was resolved. The archive may grow before a retry, and the same
// request would then select a different point in time.
type RestoreSource struct {
	Request string    `json:"request"`
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"`
	// Later is true if the restore reapplies later protections.
	Later bool `json:"later,omitempty"`
	// Until is the newest point in time that the restore reads. It is zero in the record of an earlier release.
	Until time.Time `json:"until,omitzero"`
}

// UnfinishedRestore returns the source of the restore in progress in dir. It reports false if there is none, or if the
// directory cannot be read, in which case BeginRestore reports the reason.
func UnfinishedRestore(dir string, keys *sealed.Keyring) (RestoreSource, bool) {
	if _, err := os.Stat(filepath.Join(dir, restoreMarker)); err != nil {
		return RestoreSource{}, false
	}
	var r Restore
	err := read(dir, keys, func(store *storage.Store) error {
		raw, err := store.Log(0).Stable(restoreNote)
		return errors.Join(err, json.Unmarshal(raw, &r))
	})
	return r.Source, err == nil
}

const restoreNote = "restore"

// ErrRestoring means that the directory has an unfinished restore.
var ErrRestoring = errors.New("cluster: the data directory has an unfinished restore: run the same `vertebra backup restore` again")

// BeginRestore opens the store in a directory that is empty or has an unfinished attempt at the same restore. It
// returns want with the incarnation and cluster id filled in. A nil fs means the operating system's.
func BeginRestore(fs storage.FS, dir string, keys *sealed.Keyring, want Restore) (_ *storage.Store, r Restore, err error) {
	if fs == nil {
		fs = storage.OSFS()
	}
	if err := CheckOwner(fs, dir); err != nil {
		return nil, r, err
	}
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, r, err
	}
	// The marker is created first and removed last, so a restore never opens a store that it did not create.
	names = slices.DeleteFunc(names, func(name string) bool { return name == "lost+found" })
	if len(names) > 0 && !slices.Contains(names, restoreMarker) {
		return nil, r, fmt.Errorf("%s is not empty: a backup is restored into an empty folder", dir)
	}
	if err := storage.MakeDir(fs, filepath.Join(dir, restoreMarker)); err != nil {
		return nil, r, err
	}
	if _, err := sealed.Check(fs, keys, false, storeDirs(dir)...); err != nil {
		return nil, r, err
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{})
	}
	store, err := storage.Open(dir, storage.Options{FS: fs})
	if err != nil {
		return nil, r, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, store.Close())
		}
	}()
	log := store.Log(0)
	raw, err := log.Stable(restoreNote)
	if err != nil {
		return nil, r, err
	}
	if len(raw) > 0 {
		if err = json.Unmarshal(raw, &r); err == nil && (r.Of != want.Of || r.Self.Node != want.Self.Node) {
			err = fmt.Errorf("%s has a part of %s for the node %s: repeat that restore, or empty the directory", dir, r.Of, r.Self.Node)
		}
		return store, r, err
	}
	if self, err := IdentityIn(log); err == nil {
		return nil, r, fmt.Errorf("%s is the data folder of %s already", dir, self.Node)
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails
	r = want
	r.Self.Incarnation, r.Cluster = hex.EncodeToString(random[:8]), binary.LittleEndian.Uint64(random[8:])|1
	raw, err = json.Marshal(r)
	self, failed := json.Marshal(r.Self)
	if err := errors.Join(err, failed); err != nil {
		return nil, r, err
	}
	return store, r, log.SetStables(map[string][]byte{restoreNote: raw, identityKey: self})
}

// restoreMarker is a subdirectory that exists while a restore is in progress.
const restoreMarker = "restoring"

// WithScratch calls use with a temporary store inside a directory that is being restored.
func WithScratch(fs storage.FS, dir string, keys *sealed.Keyring, use func(*storage.Store) error) error {
	if fs == nil {
		fs = storage.OSFS()
	}
	scratch := filepath.Join(dir, restoreMarker, "scratch")
	if err := fs.RemoveAll(scratch); err != nil { // left by a crash
		return err
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{})
	}
	store, err := storage.Open(scratch, storage.Options{FS: fs})
	if err != nil {
		return err
	}
	return errors.Join(use(store), store.Close(), fs.RemoveAll(scratch))
}

// EndLoading sets Loaded and stores the notes, in one atomic write.
func (r Restore) EndLoading(store *storage.Store, notes map[string][]byte) (err error) {
	r.Loaded = true
	if notes[restoreNote], err = json.Marshal(r); err != nil {
		return err
	}
	return store.Log(0).SetStables(notes)
}

// checkRestoreLoaded returns ErrRestoring if a directory has a restore that its node cannot finish.
func checkRestoreLoaded(log *storage.Log) error {
	raw, err := log.Stable(restoreNote)
	if err != nil || len(raw) == 0 {
		return err
	}
	var r Restore
	if json.Unmarshal(raw, &r) != nil || !r.Loaded {
		return ErrRestoring
	}
	return nil
}

// End marks the restore as finished and stores the notes, in one atomic write.
func (Restore) End(fs storage.FS, store *storage.Store, dir string, notes map[string][]byte) error {
	notes[restoreNote] = nil
	if err := store.Log(0).SetStables(notes); err != nil {
		return err
	}
	if fs == nil {
		fs = storage.OSFS()
	}
	return fs.Remove(filepath.Join(dir, restoreMarker))
}
