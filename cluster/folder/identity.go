package folder

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Identity is the node that a data folder belongs to. The incarnation is made when the
// folder is first used, so that a node whose disk was emptied comes back as another
// raft server: a voter that forgot its vote must not vote again.
type Identity struct {
	// Node is the node's id.
	Node string `json:"node"`
	// Incarnation is made when the folder is first used.
	Incarnation string `json:"incarnation"`
}

const identityKey = "identity"

// ErrNoNode: the folder is not a node's.
var ErrNoNode = errors.New("cluster: not a node's data folder")

// ReadIdentity returns the node that a data folder belongs to; keys are nil for one in the clear. No
// node may run on it: that is storage.ErrInUse. It makes nothing: a folder that holds no store is ErrNoNode.
func ReadIdentity(dir string, keys *sealed.Keyring) (found Identity, err error) {
	err = Read(dir, keys, func(store *storage.Store) error {
		found, err = IdentityIn(store.Log(0))
		return err
	})
	return found, err
}

// IdentityIn is ReadIdentity for the log of the control group in a folder that is open.
func IdentityIn(log *storage.Log) (found Identity, err error) {
	raw, err := log.Stable(identityKey)
	if err != nil || raw == nil {
		return found, errors.Join(ErrNoNode, err)
	}
	return found, json.Unmarshal(raw, &found)
}

// ReadReplicas has a function look at each replica in the folder of a node that does not run, as far as it has applied its log. It needs no
// other node. Errors as ReadIdentity's, and the function's.
func ReadReplicas(dir string, keys *sealed.Keyring, look func(*storage.View, *storage.Shard) error) error {
	return Read(dir, keys, func(store *storage.Store) error {
		shards, err := store.Stored()
		if err != nil {
			return err
		}
		for _, shard := range shards {
			view, err := shard.View(shard.AppliedIndex())
			if err != nil {
				return err
			}
			err = look(view, shard)
			view.Close()
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// Read has a function read the store of a node that does not run. Errors as ReadIdentity's, and the function's.
func Read(dir string, keys *sealed.Keyring, read func(*storage.Store) error) error {
	return ReadOn(storage.MachineFS(), dir, keys, read)
}

// ReadOn is Read for a folder of any file system.
func ReadOn(fs storage.FS, dir string, keys *sealed.Keyring, read func(*storage.Store) error) (err error) {
	if _, err := sealed.Check(fs, keys, false, storeFolders(dir)...); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{})
	}
	store, err := storage.Open(dir, storage.Options{FS: fs, ReadOnly: true})
	if errors.Is(err, storage.ErrInUse) {
		return err
	}
	if err != nil {
		return errors.Join(ErrNoNode, err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return read(store)
}

// identify reads the folder's identity, or makes one on first use. A folder of
// another node is refused.
func (f *Folder) identify() (Identity, error) {
	log := f.Store.Log(0)
	raw, err := log.Stable(identityKey)
	if err != nil {
		return Identity{}, err
	}
	if raw == nil {
		if _, err := f.below.Stat(filepath.Join(f.config.Dir, restoreMarker)); err == nil {
			return Identity{}, ErrRestoring
		}
		var random [8]byte
		if _, err := rand.Read(random[:]); err != nil {
			return Identity{}, err
		}
		made := Identity{Node: f.config.NodeID, Incarnation: hex.EncodeToString(random[:])}
		encoded, err := json.Marshal(made)
		if err != nil {
			return Identity{}, err
		}
		return made, f.Store.Log(0).SetStable(identityKey, encoded)
	}
	if under, err := log.Stable(recoveryNote); err != nil || len(under) > 0 {
		return Identity{}, cmp.Or(err, ErrRecovering)
	}
	if under, err := log.Stable(restoreNote); err != nil || len(under) > 0 {
		return Identity{}, cmp.Or(err, ErrRestoring)
	}
	var found Identity
	if err := json.Unmarshal(raw, &found); err != nil {
		return Identity{}, fmt.Errorf("cluster: identity of the data folder: %w", err)
	}
	if found.Node != f.config.NodeID {
		return Identity{}, fmt.Errorf("cluster: the data folder belongs to node %q, not to %q", found.Node, f.config.NodeID)
	}
	return found, nil
}

// String names the node with its incarnation: what no other folder has ever been.
func (i Identity) String() string { return i.Node + "@" + i.Incarnation }
