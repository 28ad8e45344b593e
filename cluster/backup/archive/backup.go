package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/cluster/backup/objstore"
	"vertebra/consensus"
	"vertebra/storage/record"
)

// Cut is a consistent point in time: a log index for each shard, beyond which nothing had been visible to any client.
type Cut struct {
	// Time is in cluster time. The cut includes every write that was acknowledged before it.
	Time time.Time `json:"time"`
	// Version is the cluster version, which a release must support to read the shards.
	Version int `json:"version"`
	// Shards is sorted by shard number, so the control group is first.
	Shards []ShardCut `json:"shards"`
	// Idle is set if nothing has changed since the previous cut. The next cut may then be IdleHeartbeat away.
	Idle bool `json:"idle,omitempty"`
}

// ShardCut is one shard in a cut.
type ShardCut struct {
	Shard uint16      `json:"shard"`
	Low   record.Slot `json:"low"`
	High  record.Slot `json:"high"`
	consensus.EntryID
	// Chain is the name of the shard's chain. It is set when the cut is archived.
	Chain string `json:"chain,omitempty"`
	// Journal locates the entries that were not yet in a segment when the cut was written.
	Journal JournalRange `json:"journal,omitzero"`
}

// Backup is a cut whose chains are complete.
type Backup struct {
	// ID starts with the time at which the backup was requested.
	ID string `json:"id"`
	// Cluster is the cluster's ID.
	Cluster string `json:"cluster"`
	Cut
	// Bytes is the amount that a restore reads, and Added is the part of it that this backup wrote.
	Bytes int64 `json:"bytes"`
	Added int64 `json:"added"`
	// Bases is the number of shards that got a new base, which is all of them in a full backup.
	Bases int `json:"bases"`
	// Key is the oldest key version that the backup needs, or 0 if it is not encrypted.
	Key uint32 `json:"key,omitempty"`
	// Verified records how far each chain has been read back, by the chain's name. The next backup reads a chain that
	// is not listed in full.
	Verified map[string]VerifiedChain `json:"verified,omitempty"`
}

// Kind returns "full" or "incremental".
func (b Backup) Kind() string {
	if b.Bases == len(b.Shards) {
		return "full"
	}
	return "incremental"
}

// Times in names sort as text.
const (
	idTime   = "20060102T150405Z"
	cutsTime = "20060102T150405.000Z"
)

// Names that do not match, such as drafts and files left by other tools, are ignored.
var (
	idPattern          = regexp.MustCompile(`^\d{8}T\d{6}Z-[a-z0-9]{4}$`)
	protectionsPattern = regexp.MustCompile(`^\d{8}T\d{6}Z-[0-9a-f]{32}$`)
	clusterPattern     = regexp.MustCompile(`^[0-9a-f]{1,16}$`)
)

// NewID returns an ID for a backup that is requested at the given time.
func NewID(at time.Time) string {
	return at.UTC().Format(idTime) + "-" + strings.ToLower(rand.Text()[:4])
}

// timeOfID returns the time with which an ID starts, or the zero time.
func timeOfID(id string) time.Time {
	at, _ := time.Parse(idTime, id[:min(len(id), len(idTime))])
	return at
}

// Cluster is one cluster's part of an archive. A cluster that was restored or recovered has a new id.
type Cluster struct {
	archive *Archive
	// ID is the cluster's id, in hexadecimal.
	ID string
}

// Cluster returns the part of the archive that belongs to a cluster.
func (a *Archive) Cluster(id string) Cluster { return Cluster{a, path.Base(id)} }

// Clusters lists the clusters in the archive.
func (a *Archive) Clusters(ctx context.Context) (clusters []Cluster, err error) {
	items, err := a.store.list(ctx, "")
	for _, found := range items {
		if found.Folder && clusterPattern.MatchString(found.Name) {
			clusters = append(clusters, a.Cluster(found.Name))
		}
	}
	return clusters, err
}

// ids lists the children of a folder whose names are IDs.
func (c Cluster) ids(ctx context.Context, folder string) (ids []string, err error) {
	items, err := c.archive.store.list(ctx, path.Join(c.ID, folder))
	for _, found := range items {
		if idPattern.MatchString(found.Name) {
			ids = append(ids, found.Name)
		}
	}
	return ids, err
}

// BackupName returns the name of a backup's object.
func (c Cluster) BackupName(id string) string { return path.Join(c.ID, "backups", id) }

// JobName returns the name of the marker of a backup in progress.
func (c Cluster) JobName(id string) string { return path.Join(c.ID, "jobs", id) }

// Probe reads and discards an object. Success shows that this node sees the same archive as the writer, and has its
// key.
func (a *Archive) Probe(ctx context.Context, name string) error {
	_, err := a.get(ctx, name)
	return err
}

// Backup reads one backup.
func (c Cluster) Backup(ctx context.Context, id string) (b Backup, err error) {
	err = c.archive.getJSON(ctx, c.BackupName(id), &b)
	return b, err
}

// PutBackup commits a backup whose chains are complete. It returns ErrExists if a different backup has the same ID.
func (c Cluster) PutBackup(ctx context.Context, b Backup) error {
	return c.archive.putJSON(ctx, c.BackupName(b.ID), b)
}

// Unreadable is a backup whose own object cannot be read.
type Unreadable struct {
	Cluster, ID string
	Err         error
}

// Backups reads the cluster's backups, the oldest first.
func (c Cluster) Backups(ctx context.Context) (backups []Backup, unreadable []Unreadable, err error) {
	ids, err := c.ids(ctx, "backups")
	if err != nil {
		return nil, nil, err
	}
	return c.readBackups(ctx, ids)
}

// readBackups reads listed backups. A missing one counts as deleted only if a new listing omits it too.
func (c Cluster) readBackups(ctx context.Context, ids []string) (backups []Backup, unreadable []Unreadable, err error) {
	all, errs, listed := make([]Backup, len(ids)), make([]error, len(ids)), ids
	err = forEach(ctx, len(ids), readAhead, func(ctx context.Context, i int) error {
		if all[i], errs[i] = c.Backup(ctx, ids[i]); objstore.IsUnreadable(errs[i]) {
			return nil
		}
		return errs[i]
	})
	if err == nil && errors.Is(errors.Join(errs...), objstore.ErrMissing) {
		listed, err = c.ids(ctx, "backups")
	}
	if err != nil {
		return nil, nil, err
	}
	for i, id := range ids {
		if errs[i] == nil {
			backups = append(backups, all[i])
		} else if !errors.Is(errs[i], objstore.ErrMissing) || slices.Contains(listed, id) {
			unreadable = append(unreadable, Unreadable{c.ID, id, errs[i]})
		}
	}
	slices.SortStableFunc(backups, func(a, b Backup) int { return a.Time.Compare(b.Time) })
	return backups, unreadable, nil
}

// NewestBackup returns the cluster's newest backup, or nil if there is none or it is unreadable. It reads the last few
// by ID, because clock skew can order IDs differently from cuts.
func (c Cluster) NewestBackup(ctx context.Context) (*Backup, error) {
	ids, err := c.ids(ctx, "backups")
	if err != nil {
		return nil, err
	}
	backups, unreadable, err := c.readBackups(ctx, ids[max(0, len(ids)-readAhead):])
	if len(backups) == 0 {
		return nil, err
	}
	newest := &backups[len(backups)-1]
	if slices.ContainsFunc(unreadable, func(u Unreadable) bool { return u.ID > newest.ID }) {
		return nil, nil
	}
	return newest, nil
}

// Backups reads the backups of all clusters, the oldest first.
func (a *Archive) Backups(ctx context.Context) (backups []Backup, unreadable []Unreadable, err error) {
	clusters, err := a.Clusters(ctx)
	for _, c := range clusters {
		found, bad, err := c.Backups(ctx)
		if err != nil {
			return nil, nil, err
		}
		backups, unreadable = append(backups, found...), append(unreadable, bad...)
	}
	slices.SortStableFunc(backups, func(a, b Backup) int { return a.Time.Compare(b.Time) })
	return backups, unreadable, err
}

// PutCuts adds cuts to a backup's journal. The entries that they need must already be in the archive.
func (c Cluster) PutCuts(ctx context.Context, backup string, cuts []Cut) error {
	return c.archive.putJSON(ctx, path.Join(c.ID, "cuts", backup, cuts[0].Time.UTC().Format(cutsTime)), cuts)
}

// cutNames lists the objects of a backup's journal, and the time of the first cut in each.
func (c Cluster) cutNames(ctx context.Context, backup string) (names []string, times []time.Time, err error) {
	folder := path.Join(c.ID, "cuts", backup)
	items, err := c.archive.store.list(ctx, folder)
	for _, found := range items {
		if at, err := time.Parse(cutsTime, found.Name); err == nil {
			names, times = append(names, folder+"/"+found.Name), append(times, at)
		}
	}
	return names, times, err
}

// Around searches a backup and its journal for the newest cut at or before a time, or the newest of all if the time is
// zero. It also returns the time of the next cut, or zero if there is none.
func (c Cluster) Around(ctx context.Context, b Backup, at time.Time) (before Cut, next time.Time, err error) {
	names, times, err := c.cutNames(ctx, b.ID)
	if err != nil {
		return before, next, err
	}
	if later := slices.IndexFunc(times, func(t time.Time) bool { return !at.IsZero() && t.After(at) }); later >= 0 {
		names, next = names[:later], times[later]
	}
	if len(names) == 0 {
		return b.Cut, next, nil
	}
	cuts, err := c.archive.getCuts(ctx, names[len(names)-1])
	if err != nil {
		return before, next, err
	}
	c.markIncomplete(cuts, b.ID, names)
	before = b.Cut
	for _, cut := range cuts {
		if !at.IsZero() && cut.Time.After(at) {
			return before, cut.Time, nil
		}
		before = cut
	}
	return before, next, nil
}

// An idle cluster still writes cuts, so that a restore can tell an idle period from one in which the archive was not
// written: the first after IdleCutEvery, and then one every IdleHeartbeat.
const (
	IdleCutEvery  = time.Minute
	IdleHeartbeat = 15 * time.Minute
)

// Interval returns how long after this cut the next one is written if nothing changes.
func (c Cut) Interval() time.Duration {
	if c.Idle {
		return IdleHeartbeat
	}
	return IdleCutEvery
}

// Moment is a cut that can be restored.
type Moment struct {
	// Backup is the backup that the cut belongs to.
	Backup Backup
	Cut    Cut
}

// Choice selects a moment. The zero value selects the newest.
type Choice struct {
	// At most one of Backup, an ID, and At is set.
	Backup string
	At     time.Time
	// Cluster is a cluster ID. It is required if several clusters match, or if a conflict between two copies of one was
	// recorded.
	Cluster string
}

// ErrSeveral means that the Choice must name a cluster.
var ErrSeveral = errors.New("the archive has backups of several clusters")

// Find returns the chosen moment. If the archive does not cover the requested time, the error names the nearest
// moments.
func (a *Archive) Find(ctx context.Context, want Choice) (m Moment, err error) {
	all, unreadable, err := a.Backups(ctx)
	if err != nil {
		return m, err
	}
	all = slices.DeleteFunc(all, func(b Backup) bool {
		return want.Cluster != "" && b.Cluster != want.Cluster || want.Backup != "" && b.ID != want.Backup
	})
	// upTo holds each cluster's backups at or before the time, and next is the time of the first one after it.
	upTo := map[string][]Backup{}
	var next time.Time
	for _, b := range all {
		if want.At.IsZero() || !b.Time.After(want.At) {
			upTo[b.Cluster], m.Backup = append(upTo[b.Cluster], b), b
		} else if next.IsZero() {
			next = b.Time
		}
	}
	for _, bad := range unreadable { // never silently skip a backup that might be the right one
		later := bad.ID > m.Backup.ID && (want.At.IsZero() || bad.ID < want.At.UTC().Add(time.Second).Format(idTime))
		if (want.Cluster == "" || want.Cluster == bad.Cluster) && (bad.ID == want.Backup || want.Backup == "" && later) {
			return m, bad.Err
		}
	}
	switch {
	case len(all) == 0:
		return m, errors.New("there is no such backup in the archive")
	case len(upTo) == 0:
		return m, fmt.Errorf("the archive has nothing so old: its oldest moment is %s", Stamp(next))
	case want.Backup != "":
		return Moment{m.Backup, m.Backup.Cut}, nil
	}
	var fits []string
	var before time.Time
	for id, backups := range upTo {
		found, after, err := a.Cluster(id).momentAt(ctx, backups, want.At)
		if err != nil {
			return m, err
		}
		if want.At.IsZero() || want.At.Sub(found.Cut.Time) <= found.Cut.Interval()+IdleCutEvery {
			fits, m = append(fits, id), found
		}
		if found.Cut.Time.After(before) {
			before = found.Cut.Time
		}
		next = sooner(next, after)
	}
	slices.Sort(fits)
	switch {
	case len(fits) > 1:
		return m, fmt.Errorf("%w, %s", ErrSeveral, strings.Join(fits, " and "))
	case len(fits) == 1 && want.Cluster == "":
		return m, a.Cluster(fits[0]).checkUndisputed(ctx, m.Cut.Time)
	case len(fits) == 1:
		return m, nil
	case next.IsZero():
		return m, fmt.Errorf("the archive has nothing of that time: its newest moment is %s", Stamp(before))
	}
	return m, fmt.Errorf("the archive has nothing of that time: the nearest moments are %s and %s", Stamp(before), Stamp(next))
}

// momentAt calls Around for the last of the backups. It also searches the journal of the one before, which a new leader
// extends until it learns that the deposed leader finished a backup. Older releases did so until their next backup.
func (c Cluster) momentAt(ctx context.Context, backups []Backup, at time.Time) (m Moment, next time.Time, err error) {
	m.Backup = backups[len(backups)-1]
	if m.Cut, next, err = c.Around(ctx, m.Backup, at); err != nil || len(backups) == 1 {
		return m, next, err
	}
	earlier := backups[len(backups)-2]
	_, times, err := c.cutNames(ctx, earlier.ID)
	if err != nil || len(times) == 0 || !times[len(times)-1].After(m.Backup.Time) {
		return m, next, err // it is not read, so damage there does not matter
	}
	cut, after, err := c.Around(ctx, earlier, at)
	if cut.Time.After(m.Cut.Time) {
		m = Moment{earlier, cut}
	}
	return m, sooner(next, after), err
}

// sooner returns the earlier of two times, ignoring a zero time.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Stamp formats the time of a cut, precisely enough to select the same cut again.
func Stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
