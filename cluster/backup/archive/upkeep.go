package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"time"

	"vertebra/consensus"
)

// jobNote is the object of a backup that is being taken. While there is one, Sweep removes no chain.
type jobNote struct {
	// Renewed is by the writer's machine.
	Renewed time.Time `json:"renewed"`
}

// A job renews its note every JobRenewal. After jobLapse without that it counts as abandoned.
const (
	JobRenewal = 10 * time.Minute
	jobLapse   = 24 * time.Hour
)

// PutJob notes that a backup is being taken. It comes before the job looks for chains to go on with.
func (c Cluster) PutJob(ctx context.Context, id string, now time.Time) error {
	return c.archive.putJSON(ctx, c.JobName(id), jobNote{now})
}

// EndJob removes the note of a job.
func (c Cluster) EndJob(ctx context.Context, id string) error {
	return c.archive.store.remove(ctx, c.JobName(id))
}

// EndJobsBut removes the notes of all jobs but one, which may be "". A cluster takes one backup at a time.
func (c Cluster) EndJobsBut(ctx context.Context, but string) error {
	ids, err := c.ids(ctx, "jobs")
	for _, id := range ids {
		if id != but {
			err = errors.Join(err, c.EndJob(ctx, id))
		}
	}
	return err
}

// Delete removes a backup. What only it needed stays until Sweep.
func (c Cluster) Delete(ctx context.Context, id string) error {
	return c.archive.store.remove(ctx, c.BackupName(id))
}

// Expired returns the ids of the backups that are not needed to restore any moment since a time: all before the newest one at
// or before that time. One that cannot be read, such as after its key was retired, is older by its id.
func Expired(backups []Backup, unreadable []Unreadable, since time.Time) (ids []string) {
	oldest := -1 // that is needed
	for oldest+1 < len(backups) && !backups[oldest+1].Time.After(since) {
		oldest++
	}
	if oldest < 0 {
		return nil
	}
	for _, b := range backups[:oldest] {
		ids = append(ids, b.ID)
	}
	for _, b := range unreadable {
		if b.ID[:len(idTime)] < backups[oldest].ID[:len(idTime)] {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// ErrNotSwept: chains that no backup names are left for a later sweep.
var ErrNotSwept = errors.New("no room is freed yet")

// Sweep removes the chains and cuts that no backup names, and returns how many bytes they took.
//
// The order of its listings makes it safe beside a cluster that takes a backup. A job that has no note when the notes are
// listed either has written its backup, which is listed after that, or has not begun: then it will use no chain that was
// listed before, but those of a backup that still exists.
func (c Cluster) Sweep(ctx context.Context, now time.Time) (freed int64, err error) {
	var folders []string
	for _, kind := range []string{"cuts", "shards"} {
		items, err := c.archive.store.list(ctx, path.Join(c.ID, kind))
		if err != nil {
			return 0, err
		}
		for _, found := range items {
			if found.folder {
				folders = append(folders, path.Join(c.ID, kind, found.name))
			}
		}
	}
	jobs, err := c.ids(ctx, "jobs")
	if err != nil {
		return 0, err
	}
	for _, id := range jobs {
		var note jobNote
		if err := c.archive.getJSON(ctx, c.JobName(id), &note); err != nil && !errors.Is(err, ErrMissing) {
			return 0, fmt.Errorf("%w: %w", ErrNotSwept, err)
		} else if now.Sub(note.Renewed) < jobLapse {
			return 0, fmt.Errorf("%w: backup %s is being taken", ErrNotSwept, id)
		}
	}
	backups, unreadable, err := c.Backups(ctx)
	if err != nil {
		return 0, err
	}
	if len(unreadable) > 0 {
		return 0, fmt.Errorf("%w: it is not known what this backup needs: %w", ErrNotSwept, unreadable[0].Err)
	}
	needed := map[string]bool{}
	for _, b := range backups {
		needed[path.Join(c.ID, "cuts", b.ID)] = true
		for _, s := range b.Shards {
			needed[c.Chain(s.Chain).folder] = true
		}
	}
	for _, folder := range folders {
		if needed[folder] {
			continue
		}
		items, err := c.archive.store.list(ctx, folder)
		if err != nil {
			return freed, err
		}
		var names []string
		for _, found := range items {
			names, freed = append(names, folder+"/"+found.name), freed+found.bytes
		}
		if err := c.archive.store.remove(ctx, names...); err != nil {
			return freed, err
		}
	}
	return freed, nil
}

// Verifier reads all that backups need, and each base once however many share it.
type Verifier struct {
	Archive *Archive
	bases   map[string]error // by the chain's folder
}

// Verify reads every object that a restore of a backup, or of a cut that follows it, would. It returns the newest of these cuts
// and what is missing or damaged. An error says that the archive could not be read.
func (v *Verifier) Verify(ctx context.Context, b Backup) (newest Cut, findings []error, err error) {
	c := v.Archive.Cluster(b.Cluster)
	note := func(failed error) {
		if IsFinding(failed) {
			findings = append(findings, failed)
		} else if err == nil {
			err = failed
		}
	}
	newest = b.Cut
	names, _, err := c.cutNames(ctx, b.ID)
	for len(names) > 0 && err == nil {
		for content, failed := range c.archive.getAll(ctx, names, readAhead) { // which ends at a finding
			var cuts []Cut
			if failed == nil && (json.Unmarshal(content, &cuts) != nil || len(cuts) == 0) {
				failed = fmt.Errorf("%s: %w", names[0], ErrDamaged)
			}
			if note(failed); failed == nil {
				newest = cuts[len(cuts)-1]
			}
			names = names[1:]
		}
	}
	if v.bases == nil {
		v.bases = map[string]error{}
	}
	for i := 0; i < len(newest.Shards) && err == nil; i++ {
		s := newest.Shards[i]
		has, failed := c.Chain(s.Chain).Contents(ctx)
		if note(failed); failed != nil {
			continue
		}
		if _, read := v.bases[has.folder]; !read {
			numbers := make([]int, len(has.Manifest.Parts))
			for n := range numbers {
				numbers[n] = n
			}
			for _, failed := range has.Parts(ctx, numbers) {
				v.bases[has.folder] = failed
			}
		}
		note(v.bases[has.folder])
		note(has.Replay(ctx, s, func([]consensus.Logged) error { return nil }))
	}
	return newest, findings, err
}
