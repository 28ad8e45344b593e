package folder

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

// Restore is what becomes of a folder that a backup is restored into. It is noted in the folder until it is over: no node starts
// there meanwhile, and another try after a crash goes by the same.
type Restore struct {
	Recovery
	// Of names what is restored.
	Of     string        `json:"of"`
	Source RestoreSource `json:"source,omitzero"`
}

// RestoreSource records how a restore's request was resolved. The archive may grow before a retry, and the same
// request would then select a different point in time.
type RestoreSource struct {
	Request string    `json:"request"`
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"`
	// Later is true if the restore reapplies later protections.
	Later bool `json:"later,omitempty"`
}

// UnfinishedRestore returns the source of the restore in progress in dir. It reports false if there is none, or if the
// directory cannot be read, in which case BeginRestore reports the reason.
func UnfinishedRestore(dir string, keys *sealed.Keyring) (RestoreSource, bool) {
	if _, err := os.Stat(filepath.Join(dir, restoreMarker)); err != nil {
		return RestoreSource{}, false
	}
	var r Restore
	err := Read(dir, keys, func(store *storage.Store) error {
		raw, err := store.Log(0).Stable(restoreNote)
		return errors.Join(err, json.Unmarshal(raw, &r))
	})
	return r.Source, err == nil
}

const restoreNote = "restore"

// ErrRestoring: a restore into the folder has begun and is not over.
var ErrRestoring = errors.New("cluster: the restore into the data folder is not over: run the same `vertebra backup restore` again")

// BeginRestore opens the store of a folder that is empty, or in which the same restore has begun. fs is nil for the machine's.
// It returns want with a new incarnation and cluster id.
func BeginRestore(fs storage.FS, dir string, keys *sealed.Keyring, want Restore) (_ *storage.Store, r Restore, err error) {
	if fs == nil {
		fs = storage.MachineFS()
	}
	if err := CheckOwner(fs, dir); err != nil {
		return nil, r, err
	}
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, r, err
	}
	// The marker comes first and goes last, so no store is opened that is not a restore's own.
	names = slices.DeleteFunc(names, func(name string) bool { return name == "lost+found" })
	if len(names) > 0 && !slices.Contains(names, restoreMarker) {
		return nil, r, fmt.Errorf("%s is not empty: a backup is restored into an empty folder", dir)
	}
	if err := storage.MakeFolder(fs, filepath.Join(dir, restoreMarker)); err != nil {
		return nil, r, err
	}
	if _, err := sealed.Check(fs, keys, false, storeFolders(dir)...); err != nil {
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
			err = fmt.Errorf("%s has a part of %s for the node %s: ask for that again, or empty the folder", dir, r.Of, r.Self.Node)
		}
		return store, r, err
	}
	if self, err := IdentityIn(log); err == nil {
		return nil, r, fmt.Errorf("%s is the data folder of %s already", dir, self.Node)
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // which never fails
	r = want
	r.Self.Incarnation, r.Cluster = hex.EncodeToString(random[:8]), binary.LittleEndian.Uint64(random[8:])|1
	raw, err = json.Marshal(r)
	self, failed := json.Marshal(r.Self)
	if err := errors.Join(err, failed); err != nil {
		return nil, r, err
	}
	return store, r, log.SetStables(map[string][]byte{restoreNote: raw, identityKey: self})
}

// restoreMarker is an empty folder in a data folder that a restore has made.
const restoreMarker = "restoring"

// WithScratch gives a function an empty store inside a folder that is being restored, and removes it afterwards.
func WithScratch(fs storage.FS, dir string, keys *sealed.Keyring, use func(*storage.Store) error) error {
	if fs == nil {
		fs = storage.MachineFS()
	}
	scratch := filepath.Join(dir, restoreMarker, "scratch")
	if err := fs.RemoveAll(scratch); err != nil { // of a try that crashed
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

// End takes the note away, with one write that sets others.
func (Restore) End(fs storage.FS, store *storage.Store, dir string, notes map[string][]byte) error {
	notes[restoreNote] = nil
	if err := store.Log(0).SetStables(notes); err != nil {
		return err
	}
	if fs == nil {
		fs = storage.MachineFS()
	}
	return fs.Remove(filepath.Join(dir, restoreMarker))
}
