package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus/pacing"
)

const (
	// clockMargin is far more than the clocks of two nodes may differ.
	clockMargin = time.Hour
	// parallelFolders is the number of chains or journals that are deleted concurrently.
	parallelFolders = 4
	// keptClaims is the number of claims that pruning keeps.
	keptClaims = 16
)

// PutJob marks a backup as in progress, which protects its chains. The job must call it before choosing or starting them.
func (c Cluster) PutJob(ctx context.Context, id string) error {
	if err := c.archive.putJSON(ctx, c.JobName(id), struct{}{}); !errors.Is(err, objstore.ErrExists) {
		return err
	}
	return nil // an earlier leader wrote it
}

// EndJob removes a job's marker. If it fails, Prune removes the marker once a backup shows that the job is over.
func (c Cluster) EndJob(ctx context.Context, id string) error {
	return c.archive.store.remove(ctx, c.JobName(id))
}

// Delete removes a backup. Its chains and journal remain until Prune.
func (c Cluster) Delete(ctx context.Context, id string) error {
	return c.archive.store.remove(ctx, c.BackupName(id))
}

// CountExpired estimates from one listing how many backups Prune would delete for the given Retention.Since.
func (c Cluster) CountExpired(ctx context.Context, since time.Time) (int, error) {
	ids, err := c.ids(ctx, "backups")
	old := slices.DeleteFunc(ids, func(id string) bool { return timeOfID(id).After(since) })
	return max(0, len(old)-1), err
}

// Retention tells Prune what to keep.
type Retention struct {
	// Since is the oldest time that must stay restorable. The zero time keeps all backups.
	Since time.Time
	// Pause is the time between the two surveys that must agree.
	Pause time.Duration
	// If set, Guard is called before each round of deletions, and an error stops Prune.
	Guard func(context.Context) error
}

// Survey describes what a cluster's part of the archive no longer needs.
type Survey struct {
	// Expired has the IDs of the backups that no time in the retention period needs.
	Expired []string
	// Unused has the folders of the chains and journals that no backup or job refers to.
	Unused []string
	// Expiry is the Retention.Since at which the oldest backup expires, or zero if it has no successor.
	Expiry time.Time

	kept []Backup
	// markers are obsolete job markers, claims, conflict records and objects of protections.
	markers []string
	// unreadable is set if a backup's chains are unknown. Unused is then empty.
	unreadable error
}

// ErrNotPruned means that Prune kept data because it could not prove that deleting it is safe.
var ErrNotPruned = errors.New("no space was freed")

// Survey reports what Prune would delete, without deleting or verifying anything.
//
// The order of its listings makes it safe while a backup is in progress. A job that has no marker when the markers are
// listed has either written its backup, which is listed afterwards, or has not started. In that case it will use only
// new chains and those of an existing backup.
func (c Cluster) Survey(ctx context.Context, since time.Time) (s Survey, err error) {
	chains, err := c.archive.store.list(ctx, path.Join(c.ID, "shards"))
	if err != nil {
		return s, err
	}
	journals, err := c.ids(ctx, "cuts")
	if err != nil {
		return s, err
	}
	jobs, err := c.ids(ctx, "jobs")
	if err != nil {
		return s, err
	}
	backups, unreadable, err := c.Backups(ctx)
	if err != nil {
		return s, err
	}
	if err := s.findExpired(ctx, c, backups, unreadable, since); err != nil {
		return s, err
	}
	// A cluster runs one job at a time, so a job is over once there is a backup from well after its start.
	var running []string
	for _, id := range jobs {
		later := timeOfID(id).Add(clockMargin)
		if slices.ContainsFunc(backups, func(b Backup) bool { return b.ID == id || timeOfID(b.ID).After(later) }) {
			s.markers = append(s.markers, c.JobName(id))
		} else {
			running = append(running, id)
		}
	}
	if len(unreadable) > 0 {
		s.unreadable = unreadable[0].Err
	} else {
		s.Unused = c.unused(chains, journals, running, backups)
	}
	return s, s.findMarkers(ctx, c)
}

// findExpired selects the backups before the newest one at or before since. An unreadable backup, such as one whose key
// was retired, is ordered by its ID.
func (s *Survey) findExpired(ctx context.Context, c Cluster, all []Backup, unreadable []Unreadable, since time.Time) error {
	s.kept = all
	if len(all) > 1 {
		s.Expiry = all[1].Time
	}
	if len(all) == 0 || all[0].Time.After(since) {
		return nil
	}
	oldest := 0
	for oldest+1 < len(all) && !all[oldest+1].Time.After(since) {
		oldest++
	}
	if oldest > 0 { // after a change of leader, the previous backup's journal may extend into the retention period
		later, err := c.archive.store.listAfter(ctx, c.journalFolder(all[oldest-1].ID), Cut{Time: since}.JournalName())
		if err != nil {
			return err
		}
		if slices.ContainsFunc(later, func(i objstore.Item) bool { return len(i.Name) == len(cutsTime) }) {
			oldest--
		}
	}
	s.kept = all[oldest:]
	for _, b := range all[:oldest] {
		s.Expired = append(s.Expired, b.ID)
	}
	for _, b := range unreadable {
		if timeOfID(b.ID).Before(timeOfID(all[oldest].ID)) {
			s.Expired = append(s.Expired, b.ID)
		}
	}
	return nil
}

// unused returns the folders that neither backups nor running jobs need. Chains come first, as they are the largest.
func (c Cluster) unused(chains []objstore.Item, journals, running []string, backups []Backup) (folders []string) {
	needed, newest := map[string]bool{}, ""
	for _, id := range running {
		needed[id] = true
	}
	for _, b := range backups {
		needed[b.ID], newest = true, max(newest, b.ID)
		for _, s := range b.Shards {
			needed[s.Chain] = true
		}
	}
	for _, chain := range chains {
		job := jobOfChain(chain.Name)
		// A running job may be continuing the chains of a newer backup that an operator has since deleted.
		inUse := len(running) > 0 && (job > newest || slices.Contains(running, job))
		if chain.Folder && idPattern.MatchString(job) && !needed[chain.Name] && !inUse {
			folders = append(folders, c.Chain(chain.Name).folder)
		}
	}
	for _, id := range journals {
		if !needed[id] {
			folders = append(folders, c.journalFolder(id))
		}
	}
	return folders
}

func (s *Survey) findMarkers(ctx context.Context, c Cluster) error {
	epochs, err := c.epochs(ctx)
	if err != nil {
		return err
	}
	for _, epoch := range epochs[:max(0, len(epochs)-keptClaims)] {
		s.markers = append(s.markers, c.writerName(epoch))
	}
	if len(s.kept) > 0 && s.unreadable == nil {
		isContained := func(newest time.Time) bool { return isWellBefore(newest, s.kept[0].Time) }
		contained, err := c.protectionNames(ctx, "", isContained)
		if err != nil {
			return err
		}
		s.markers = append(s.markers, contained...)
	}
	conflicts, err := c.ids(ctx, "conflicts")
	for _, id := range conflicts {
		if len(s.kept) > 0 && timeOfID(id).Add(clockMargin).Before(s.kept[0].Time) {
			s.markers = append(s.markers, path.Join(c.ID, "conflicts", id))
		}
	}
	return err
}

// Pruned is the result of Prune, which may be partial after an error.
type Pruned struct {
	// Backups has the IDs of the deleted backups.
	Backups []string
	Bytes   int64
}

// Prune deletes expired backups, and then the objects that nothing refers to. It deletes a backup only after reading a
// newer one in full, and deletes nothing unless two surveys agree. An interrupted call is completed by the next one.
func (c Cluster) Prune(ctx context.Context, r Retention) (p Pruned, err error) {
	s, err := c.Survey(ctx, r.Since)
	if err != nil {
		return p, err
	}
	var unproven error
	if len(s.Expired) > 0 {
		if p.Backups, unproven = c.deleteExpired(ctx, r, s); unproven != nil && !errors.Is(unproven, ErrNotPruned) {
			return p, unproven
		}
		if s, err = c.Survey(ctx, r.Since); err != nil {
			return p, err
		}
	}
	if len(s.Unused)+len(s.markers) > 0 {
		if s, err = c.confirm(ctx, r, s); err != nil {
			return p, err
		}
	}
	if s.unreadable != nil {
		return p, fmt.Errorf("%w: cannot tell which objects this backup needs: %w", ErrNotPruned, s.unreadable)
	}
	if p.Bytes, err = c.removeFolders(ctx, s.Unused); err != nil {
		return p, err
	}
	return p, cmp.Or(unproven, c.archive.store.remove(ctx, s.markers...))
}

// confirm repeats a survey, and returns what both found.
func (c Cluster) confirm(ctx context.Context, r Retention, first Survey) (Survey, error) {
	pacing.Sleep(ctx, r.Pause)
	s, err := c.Survey(ctx, r.Since)
	if err == nil && r.Guard != nil {
		err = r.Guard(ctx)
	}
	found := map[string]bool{}
	for _, name := range slices.Concat(first.Expired, first.Unused, first.markers) {
		found[name] = true
	}
	for _, names := range []*[]string{&s.Expired, &s.Unused, &s.markers} {
		*names = slices.DeleteFunc(*names, func(name string) bool { return !found[name] })
	}
	return s, err
}

func (c Cluster) deleteExpired(ctx context.Context, r Retention, s Survey) ([]string, error) {
	proof := s.kept[0]
	damage, err := c.ReadBack(ctx, proof.Cut)
	if err == nil && damage.Err() != nil && len(s.kept) > 1 {
		proof = s.kept[len(s.kept)-1]
		damage, err = c.ReadBack(ctx, proof.Cut)
	}
	if err != nil {
		return nil, err
	}
	if damage.Err() != nil {
		return nil, fmt.Errorf("%w: expired backups are kept because backup %s cannot be restored: %w",
			ErrNotPruned, proof.ID, damage.Err())
	}
	if s, err = c.confirm(ctx, r, s); err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(s.kept, func(b Backup) bool { return b.ID == proof.ID }) {
		return nil, fmt.Errorf("%w: backup %s disappeared while it was being verified", ErrNotPruned, proof.ID)
	}
	var names []string
	for _, id := range s.Expired {
		names = append(names, c.BackupName(id))
	}
	if err := c.archive.store.remove(ctx, names...); err != nil {
		return nil, err
	}
	return s.Expired, nil
}

// removeFolders deletes unused chains and journals, and returns their size.
func (c Cluster) removeFolders(ctx context.Context, folders []string) (int64, error) {
	err := forEach(ctx, len(folders), readAhead, func(ctx context.Context, i int) error {
		return c.checkOrphaned(ctx, path.Base(folders[i]))
	})
	if err != nil {
		return 0, err
	}
	var freed atomic.Int64
	err = forEach(ctx, len(folders), parallelFolders, func(ctx context.Context, i int) error {
		items, err := c.archive.store.list(ctx, folders[i])
		if err != nil {
			return err
		}
		names, bytes := []string{}, int64(0)
		for _, found := range items {
			names, bytes = append(names, folders[i]+"/"+found.Name), bytes+found.Bytes
		}
		if len(names) == 0 {
			names = append(names, folders[i]) // an empty directory, left by a failed write
		}
		if err = c.archive.store.remove(ctx, names...); err == nil {
			freed.Add(bytes)
		}
		return err
	})
	return freed.Load(), err
}

// checkOrphaned requests by name the backup that created a chain or journal, in case every listing has omitted it.
func (c Cluster) checkOrphaned(ctx context.Context, name string) error {
	id := name
	if !idPattern.MatchString(name) {
		id = jobOfChain(name)
	}
	b, err := c.Backup(ctx, id)
	if errors.Is(err, objstore.ErrMissing) {
		return nil
	}
	if err == nil && (id == name || slices.ContainsFunc(b.Shards, func(s ShardCut) bool { return s.Chain == name })) {
		return fmt.Errorf("%w: backup %s exists, but the archive's listing omits it", ErrNotPruned, id)
	}
	return err
}
