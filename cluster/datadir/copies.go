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

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
)

// When a replica diverges from its group, the node keeps a copy of its store, which may be the only place that has some
// acknowledged writes. The copy covers the whole store, because a disk that is rolled back affects all shards at once.
// The cluster status reports the copy until an operator removes it.

// divergedFolder holds the latest copy, under damagedFolder. Earlier copies are renamed with the time at which they
// were superseded. The file divergedNote in each copy describes it.
const (
	divergedFolder = "diverged"
	divergedNote   = "diverged.json"
)

// sameDivergence is how long after a copy is made further divergences are assumed to have the same cause, and so to be
// covered by that copy.
const sameDivergence = time.Hour

// divergence records why a copy was made.
type divergence struct {
	At time.Time `json:"at"`
	// Shards maps each diverged shard to the log index that its replica had applied.
	Shards map[shard.ShardID]uint64 `json:"shards"`
}

// DivergedCopies returns a status problem for each copy of diverged replicas.
func (f *Folder) DivergedCopies() (notices []placement.Problem) {
	folders, err := f.below.List(filepath.Join(f.config.Dir, damagedFolder))
	if err != nil {
		return nil // the directory was never created
	}
	slices.Sort(folders)
	for _, folder := range folders {
		d := f.divergence(folder)
		if !strings.HasPrefix(folder, divergedFolder) || len(d.Shards) == 0 {
			continue
		}
		notice := placement.Problem{Severity: placement.Risk, Text: "shards continued without writes that it had: other nodes' disks were rolled back to an earlier " +
			"state. Its data is kept in damaged/" + folder + " in its data directory: see the runbook. Delete that copy to clear this message"}
		for _, id := range slices.Sorted(maps.Keys(d.Shards)) {
			notice.Shards = append(notice.Shards, placement.ShardID(id))
		}
		notices = append(notices, notice)
	}
	return notices
}

// CopyPath returns the path of the latest copy.
func (f *Folder) CopyPath() string {
	return filepath.Join(f.config.Dir, damagedFolder, divergedFolder)
}

// divergence returns the description of the copy in a directory, or the zero value if there is none.
func (f *Folder) divergence(folder string) (d divergence) {
	raw, err := storage.ReadFile(f.below, filepath.Join(f.config.Dir, damagedFolder, folder, divergedNote))
	if err == nil {
		err = json.Unmarshal(raw, &d)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		f.host.Log.Error("cannot read the metadata of the saved copy of diverged replicas", "error", err)
	}
	return d
}

// KeepDiverged copies the store, unless the latest copy already has the replica's data.
func (f *Folder) KeepDiverged(id shard.ShardID, applied uint64) error {
	now := f.host.Clock.Base.Now()
	d := f.divergence(divergedFolder)
	before, again := d.Shards[id]
	if len(d.Shards) == 0 || now.Sub(d.At) > sameDivergence || again && before != applied {
		earlier := f.CopyPath() + now.UTC().Format("-20060102T150405.000Z")
		if err := f.below.Rename(f.CopyPath(), earlier); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if err := f.host.Store.Copy(f.CopyPath()); err != nil {
			return err
		}
		if err := storage.SyncDirs(f.below, f.config.Dir); err != nil {
			return err
		}
		d = divergence{At: now, Shards: map[shard.ShardID]uint64{}}
	}
	d.Shards[id] = applied
	raw, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return storage.WriteFile(f.below, filepath.Join(f.CopyPath(), divergedNote), raw)
}
