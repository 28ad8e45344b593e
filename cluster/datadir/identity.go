package datadir

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"vertebra/cluster/base"
	"vertebra/storage"
	"vertebra/storage/sealed"
)

// Identity identifies the owner of a data directory. A node whose disk was emptied gets a new incarnation and so
// becomes a different raft server, because a voter that has forgotten its vote must not vote again.
type Identity struct {
	// Node is the node's id.
	Node string `json:"node"`
	// Incarnation is generated when the directory is first used.
	Incarnation string `json:"incarnation"`
}

const identityKey = "identity"

// ReadIdentity returns the identity of a data directory, and creates nothing. keys is nil if the directory is
// unencrypted. It returns storage.ErrInUse if a node is running there, and ErrNoNode if there is no store.
func ReadIdentity(dir string, keys *sealed.Keyring) (found Identity, err error) {
	err = read(dir, keys, func(store *storage.Store) error {
		found, err = IdentityIn(store.Log(0))
		return err
	})
	return found, err
}

// IdentityIn reads the identity from the control group's log in an open store.
func IdentityIn(log *storage.Log) (found Identity, err error) {
	raw, err := log.Stable(identityKey)
	if err != nil || raw == nil {
		return found, errors.Join(base.ErrNoNode, err)
	}
	return found, json.Unmarshal(raw, &found)
}

// ReadReplicas calls look for each replica of a stopped node, with a view at its applied index. It returns the errors
// of ReadIdentity and of look.
func ReadReplicas(dir string, keys *sealed.Keyring, look func(*storage.View, *storage.Shard) error) error {
	return read(dir, keys, func(store *storage.Store) error {
		shards, err := store.OpenAllShards()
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

// read calls read with the store of a stopped node, opened read-only. It returns the errors of ReadIdentity and of
// read.
func read(dir string, keys *sealed.Keyring, read func(*storage.Store) error) error {
	return ReadOn(storage.OSFS(), dir, keys, read)
}

// ReadOn is like Read on the given file system.
func ReadOn(fs storage.FS, dir string, keys *sealed.Keyring, read func(*storage.Store) error) (err error) {
	if _, err := sealed.Check(fs, keys, false, storeDirs(dir)...); err != nil {
		return fmt.Errorf("cluster: %w", err)
	}
	if keys != nil {
		fs = sealed.New(fs, keys, sealed.Options{})
	}
	store, err := storage.Open(dir, storage.Options{FS: fs, ReadOnly: true})
	if errors.Is(err, storage.ErrInUse) || errors.Is(err, storage.ErrInstalling) {
		return err
	}
	if err != nil {
		return errors.Join(base.ErrNoNode, err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return read(store)
}

// identify reads the directory's identity, or creates one on first use. It rejects another node's directory, and one
// with an unfinished restore or recovery.
func (d *Dir) identify() (Identity, error) {
	log := d.host.Store.Log(0)
	raw, err := log.Stable(identityKey)
	if err != nil {
		return Identity{}, err
	}
	if raw == nil {
		if _, err := d.below.Stat(filepath.Join(d.config.Dir, restoreMarker)); err == nil {
			return Identity{}, ErrRestoring
		}
		var random [8]byte
		if _, err := rand.Read(random[:]); err != nil {
			return Identity{}, err
		}
		made := Identity{Node: d.config.NodeID, Incarnation: hex.EncodeToString(random[:])}
		encoded, err := json.Marshal(made)
		if err != nil {
			return Identity{}, err
		}
		return made, d.host.Store.Log(0).SetStable(identityKey, encoded)
	}
	if under, err := log.Stable(recoveryNote); err != nil || len(under) > 0 {
		return Identity{}, cmp.Or(err, ErrRecovering)
	}
	if err := checkRestoreLoaded(log); err != nil {
		return Identity{}, err
	}
	var found Identity
	if err := json.Unmarshal(raw, &found); err != nil {
		return Identity{}, fmt.Errorf("cluster: identity of the data folder: %w", err)
	}
	if found.Node != d.config.NodeID {
		return Identity{}, fmt.Errorf("cluster: the data folder belongs to node %q, not to %q", found.Node, d.config.NodeID)
	}
	return found, nil
}

// String returns the node id with the incarnation, which is unique to the directory.
func (i Identity) String() string { return i.Node + "@" + i.Incarnation }
