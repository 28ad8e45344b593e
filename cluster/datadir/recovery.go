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

	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Recovery describes the cluster that a recovery creates. It is stored in the directory until the recovery ends, so
// that no node starts there and a retry after a crash uses the same values.
type Recovery struct {
	// Self is the node's new identity.
	Self Identity `json:"self"`
	// Cluster is the cluster's new id.
	Cluster uint64 `json:"cluster"`
	// Era is the number of the cluster's new history.
	Era uint64 `json:"era"`
}

const recoveryNote = "recovery"

// ErrRecovering means that the directory has an unfinished recovery.
var ErrRecovering = errors.New("cluster: the data directory has an unfinished recovery: run `vertebra recover` again")

// OpenStopped opens the store of a stopped node for writing. It returns the errors of ReadIdentity and CheckOwner.
func OpenStopped(dir string, keys *sealed.Keyring) (*storage.Store, error) {
	return OpenStoppedOn(storage.OSFS(), dir, keys)
}

// OpenStoppedOn is like OpenStopped on the given file system.
func OpenStoppedOn(fs storage.FS, dir string, keys *sealed.Keyring) (*storage.Store, error) {
	if err := CheckOwner(fs, dir); err != nil {
		return nil, err
	}
	err := ReadOn(fs, dir, keys, func(store *storage.Store) error { // opening for writing would create a store
		_, err := IdentityIn(store.Log(0))
		return err
	})
	if err != nil {
		return nil, err
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{})
	}
	return storage.Open(dir, storage.Options{FS: fs})
}

// BeforeRecovery returns the subdirectory that keeps the data from before the recovery into an era.
func BeforeRecovery(dir string, era uint64) string {
	return filepath.Join(dir, damagedDir, fmt.Sprintf("before-recovery-%d", era))
}

// BeginRecovery copies the store with hard links and records a recovery into an era. If one is already in progress, it
// returns that one.
func BeginRecovery(store *storage.Store, dir string, was Identity, era uint64) (r Recovery, err error) {
	log := store.Log(0)
	raw, err := log.Stable(recoveryNote)
	if err != nil {
		return r, err
	}
	if len(raw) > 0 {
		return r, json.Unmarshal(raw, &r)
	}
	var random [16]byte
	if _, err := rand.Read(random[:]); err != nil {
		return r, err
	}
	r = Recovery{
		Self:    Identity{Node: was.Node, Incarnation: hex.EncodeToString(random[:8])},
		Cluster: binary.LittleEndian.Uint64(random[8:]) | 1, // never 0
		Era:     era,
	}
	if err := store.Copy(BeforeRecovery(dir, era)); err != nil {
		return r, err
	}
	raw, err = json.Marshal(r)
	if err != nil {
		return r, err
	}
	return r, log.SetStable(recoveryNote, raw)
}

// End moves aside the directories that belong to the former identity. It then stores the new identity and the notes in
// one atomic write.
func (r Recovery) End(fs storage.FS, store *storage.Store, dir string, notes map[string][]byte, beside ...string) error {
	kept := BeforeRecovery(dir, r.Era)
	for _, name := range beside {
		if err := fs.Rename(filepath.Join(dir, name), filepath.Join(kept, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	if err := storage.SyncDirs(fs, dir, kept); err != nil {
		return err
	}
	self, err := json.Marshal(r.Self)
	if err != nil {
		return err
	}
	notes[identityKey], notes[recoveryNote] = self, nil
	return store.Log(0).SetStables(notes)
}
