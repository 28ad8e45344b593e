package datadir

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage"
)

// When a replica diverges from its group, the node keeps a copy of its store, which may be the only place that has some
// acknowledged writes. The copy covers the whole store, because a disk that is rolled back affects all shards at once.
// The cluster status reports the copy until an operator removes it.

// divergedDir holds the latest copy, under damagedDir. Earlier copies are renamed with the time at which they
// were superseded. The file divergedNote in each copy describes it.
const (
	divergedDir  = "diverged"
	divergedNote = "diverged.json"
)

// sameDivergence is how long after a copy is made further divergences are assumed to have the same cause, and so to be
// covered by that copy.
const sameDivergence = time.Hour

// divergence records why a copy was made.
type divergence struct {
	At time.Time `json:"at"`
	// Shards maps each diverged shard to the log index that its replica had applied.
	Shards map[base.ShardID]uint64 `json:"shards"`
}

// DivergedCopies returns a status problem for each copy of diverged replicas.
func (d *Dir) DivergedCopies() (notices []placement.Problem) {
	subdirs, err := d.below.List(filepath.Join(d.config.Dir, damagedDir))
	if err != nil {
		return nil // the directory was never created
	}
	slices.Sort(subdirs)
	for _, subdir := range subdirs {
		saved := d.divergence(subdir)
		if !strings.HasPrefix(subdir, divergedDir) || len(saved.Shards) == 0 {
			continue
		}
		text := "shards continued without writes that it had: other nodes' disks were rolled back to an earlier " +
			"state. Its data is kept in damaged/" + subdir + " in its data directory: see the runbook. " +
			"Delete that copy to clear this message"
		notice := placement.Problem{Severity: placement.Risk, Kind: placement.KindDiverged, Text: text}
		for _, id := range slices.Sorted(maps.Keys(saved.Shards)) {
			notice.Shards = append(notice.Shards, placement.ShardID(id))
		}
		notices = append(notices, notice)
	}
	return notices
}

// HasCopies reports whether the node keeps any data that was moved or copied aside, which no erasure reaches.
func (d *Dir) HasCopies() (bool, error) {
	names, err := d.below.List(filepath.Join(d.config.Dir, damagedDir))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return len(names) > 0, err
}

// CopyPath returns the path of the latest copy.
func (d *Dir) CopyPath() string {
	return filepath.Join(d.config.Dir, damagedDir, divergedDir)
}

// divergence returns the description of the copy in a directory, or the zero value if there is none.
func (d *Dir) divergence(subdir string) (saved divergence) {
	raw, err := storage.ReadFile(d.below, filepath.Join(d.config.Dir, damagedDir, subdir, divergedNote))
	if err == nil {
		err = json.Unmarshal(raw, &saved)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		d.host.Log.Error("cannot read the metadata of the saved copy of diverged replicas", "error", err)
	}
	return saved
}

// KeepDiverged copies the store, unless the latest copy already has the replica's data.
func (d *Dir) KeepDiverged(id base.ShardID, applied uint64) error {
	now := d.host.Clock.Base.Now()
	saved := d.divergence(divergedDir)
	before, again := saved.Shards[id]
	if len(saved.Shards) == 0 || now.Sub(saved.At) > sameDivergence || again && before != applied {
		earlier := d.CopyPath() + now.UTC().Format("-20060102T150405.000Z")
		if err := d.below.Rename(d.CopyPath(), earlier); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := d.host.Store.Copy(d.CopyPath()); err != nil {
			return err
		}
		if err := storage.SyncDirs(d.below, d.config.Dir); err != nil {
			return err
		}
		saved = divergence{At: now, Shards: map[base.ShardID]uint64{}}
	}
	saved.Shards[id] = applied
	raw, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return storage.WriteFile(d.below, filepath.Join(d.CopyPath(), divergedNote), raw)
}
