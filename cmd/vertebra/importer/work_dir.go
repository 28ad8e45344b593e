package importer

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"vertebra/storage"
	"vertebra/storage/sealed"
	"vertebra/storage/spool"
)

const (
	// workDirName is the directory that an import creates and removes. An archive ignores it.
	workDirName    = "vertebra-import-work"
	checkpointName = "checkpoint"
)

// errCannotResume means that the checkpoint is corrupt, or belongs to another import.
var errCannotResume = errors.New("cannot resume the unfinished import")

// state is the content of a checkpoint.
type state struct {
	Identity string `json:"identity"`
	// Cluster and Backup are the IDs in the archive.
	Cluster string `json:"cluster"`
	Backup  string `json:"backup"`
	// Started is the time that the rules see.
	Started    time.Time `json:"started"`
	Partitions int       `json:"partitions"`
	// Checksums holds the hash of each input that is a file, and Notes the remarks about each finished input.
	Checksums map[int]uint64 `json:"checksums"`
	Notes     [][]string     `json:"notes"`

	// Next is the step's first unfinished partition. During Reading it is an input, which is finished up to Offset.
	Step    Step                       `json:"step"`
	Next    int                        `json:"next"`
	Offset  int64                      `json:"offset"`
	Extents [spoolCount][]spool.Extent `json:"extents"`
	Counts

	// The remaining fields are set from Writing on. Cut is the time of the backup, and Key its oldest key version.
	Cut time.Time `json:"cut"`
	Key uint32    `json:"key"`
	// Chains names each shard's chain, and Parts describes each range that has been written.
	Chains []string `json:"chains"`
	Parts  [][]byte `json:"parts"`
}

// envelope is the checkpoint file. With keys, State is encrypted, because the bounds of parts identify patients.
type envelope struct {
	KeyID string `json:"keyId,omitempty"`
	State []byte `json:"state"`
	Sum   uint32 `json:"sum"`
}

// workDir is the locked directory of an import's work files.
type workDir struct {
	path string
	keys *sealed.Keyring
	lock io.Closer
}

func openWorkDir(parent string, keys *sealed.Keyring) (_ *workDir, err error) {
	d := &workDir{path: filepath.Join(parent, workDirName), keys: keys}
	if err := storage.MakeDir(storage.OSFS(), d.path); err != nil {
		return nil, err
	}
	if d.lock, err = storage.OSFS().Lock(d.file("lock")); err != nil {
		return nil, fmt.Errorf("cannot lock %s, which another import may be using: %w", d.path, err)
	}
	return d, nil
}

func (d *workDir) file(name string) string { return filepath.Join(d.path, name) }

func (d *workDir) hasCheckpoint() bool {
	_, err := os.Stat(d.file(checkpointName))
	return !errors.Is(err, fs.ErrNotExist)
}

// close unlocks the directory, and removes it unless keep is set.
func (d *workDir) close(keep bool) error {
	if keep {
		return d.lock.Close()
	}
	err := errors.Join(os.RemoveAll(d.file(checkpointName)), d.removeSpools(), d.lock.Close())
	return errors.Join(err, os.RemoveAll(d.path)) // NFS cannot remove a directory with an open file
}

func (d *workDir) removeSpools() error {
	names, err := fs.Glob(os.DirFS(d.path), "spool*")
	for _, name := range names {
		err = errors.Join(err, os.Remove(d.file(name)))
	}
	return err
}

// load reads the checkpoint, which must have the given identity. If there is none, it removes any leftover files and
// returns false.
func (d *workDir) load(s *state, identity string) (found bool, _ error) {
	content, err := os.ReadFile(d.file(checkpointName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, d.removeSpools()
	} else if err != nil {
		return false, err
	}
	if err = d.decode(content, s); err == nil && s.Identity != identity {
		err = errors.New("the files, the options or the release have changed")
	}
	if err != nil {
		return false, fmt.Errorf("%w: %w", errCannotResume, err)
	}
	return true, nil
}

func (d *workDir) decode(content []byte, s *state) error {
	var e envelope
	if json.Unmarshal(content, &e) != nil || crc32.ChecksumIEEE(e.State) != e.Sum {
		return errors.New("its checkpoint is corrupt")
	}
	otherKeys := errors.New("the encryption keys have changed")
	if (e.KeyID != "") != (d.keys != nil) {
		return otherKeys
	}
	if d.keys != nil {
		open, err := d.keys.OpenFile(e.KeyID)
		if err != nil {
			return otherKeys
		}
		if e.State, err = open(e.State); err != nil {
			return err
		}
	}
	return json.Unmarshal(e.State, s)
}

// save replaces the checkpoint atomically and durably.
func (d *workDir) save(s *state) (err error) {
	var e envelope
	if e.State, err = json.Marshal(s); err != nil {
		return err
	}
	if d.keys != nil {
		id, seal, err := d.keys.NewFile()
		if err != nil {
			return err
		}
		e.KeyID, e.State = id, seal(e.State)
	}
	e.Sum = crc32.ChecksumIEEE(e.State)
	draft, err := os.OpenFile(d.file(checkpointName+".new"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	// The first sync of the directory is for the files that the checkpoint refers to.
	err = errors.Join(json.NewEncoder(draft).Encode(e), draft.Sync(), draft.Close(), storage.SyncDirs(storage.OSFS(), d.path))
	if err != nil {
		return err
	}
	return errors.Join(os.Rename(draft.Name(), d.file(checkpointName)), storage.SyncDirs(storage.OSFS(), d.path))
}
