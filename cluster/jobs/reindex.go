package jobs

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/consensus/pacing"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A release may add composites or terms (index.Composite.Since, index.TermSpec.Since) or change the content of search
// records (index.Profile.DocumentVersion). Each shard's leader then rewrites the existing records through the log, and stores a
// marker when it has finished. Until then, searches use plans that do not need the additions.

const (
	// reindexEvery is how often a leader checks for reindexing work. It is short so that a new, empty shard is marked
	// complete promptly. Failures, which can persist for months, back off up to reindexPause.
	reindexEvery, reindexPause = shard.Tick, time.Minute
	// reindexAtOnce is the approximate number of records per view and of transactions per batch.
	reindexAtOnce = 256
	// lookedBytes and reindexedBytes are the scheduler's charges for reading a search record and for rewriting it on
	// all replicas.
	lookedBytes, reindexedBytes = 128, 4 << 10
)

// errLeaderChanged means that leadership has moved. The new leader restarts the scan.
var errLeaderChanged = errors.New("cluster: another node reindexes the shard")

// reindexing is a replica's progress through reindexing.
type reindexing struct {
	began   time.Time
	since   uint64                       // log index from which all nodes write the new format
	records int                          // records rewritten
	next    map[record.Table]record.Slot // next slot to scan
}

// ReindexLoop reindexes and backfills the shards that this node leads, one after the other.
func (a *Supervisor) ReindexLoop(ctx context.Context) {
	for wait := reindexEvery; ; {
		select {
		case <-shard.OnTick(a.Host.Clock.Base, wait):
		case <-ctx.Done():
			return
		}
		next, complete := reindexEvery, true
		version := a.Host.Places.Version()
		for _, s := range a.Shards()[1:] {
			r := s.Local()
			if r == nil || !r.Established() {
				continue
			}
			j := Of(r)
			if j.isFrozen() || r.FrozenNeighbour() != nil {
				complete = false
				continue // keep both shards' markers equal until the merge
			}
			due := slices.DeleteFunc(slices.Clone(a.config.Backfills), func(b Backfill) bool {
				return version < b.Since // older nodes could still write records that need it
			})
			failed := j.Backfill(ctx, due...)
			// Wait until no older node can write records in the old format.
			if version >= j.all.config.composedSince() && !j.IsReindexed(ctx) {
				failed = errors.Join(failed, j.Reindex(ctx))
			}
			complete = complete && failed == nil && len(due) == len(a.config.Backfills)
			if failed != nil && !errors.Is(failed, errLeaderChanged) && ctx.Err() == nil {
				a.Host.Log.Warn("reindex or backfill failed; will retry", "shard", r.ID, "error", failed)
				next = pacing.Double(wait, reindexPause)
			}
		}
		if complete && a.scanned.Swap(false) {
			a.Host.Log.Info("backfills are complete on the shards that this node leads", "version", version)
		}
		wait = next
	}
}

// NeedsScan reports whether the replica lacks the marker of a backfill or of reindexing that the cluster version allows.
func (j *jobs) NeedsScan(ctx context.Context) bool {
	version := j.Replica.Host.Places.Version()
	if version >= j.all.config.composedSince() && !j.IsReindexed(ctx) {
		return true
	}
	view, _, err := j.Replica.StateView(ctx)
	if err != nil {
		return true
	}
	defer view.Close()
	return slices.ContainsFunc(j.all.config.Backfills, func(b Backfill) bool {
		done, _ := j.BackfilledAt(view, b.Name) // a marker that cannot be read counts as missing
		return version >= b.Since && !done
	})
}

// scanEnded logs the end of a backfill or of reindexing. A scan that changed nothing is logged only at debug level.
func (j *jobs) scanEnded(ctx context.Context, changed bool, began time.Time, msg string, args ...any) {
	j.all.scanned.Store(true)
	level := slog.LevelDebug
	if changed {
		level = slog.LevelInfo
	}
	args = append(args, "seconds", j.Replica.Clock.Base.Now().Sub(began).Seconds())
	j.Replica.Host.Log.With("shard", j.Replica.ID).Log(ctx, level, msg, args...)
}

// composedSince returns the cluster version from which all profiles have their current form.
func (c Config) composedSince() int {
	since := versions.Release1
	for _, profile := range c.Profiles {
		since = max(since, ComposedSince(profile))
	}
	return since
}

// ComposedSince returns the cluster version from which a profile has all its current composites, terms and content.
func ComposedSince(profile *index.Profile) int {
	since := profile.DocumentVersion
	for _, composite := range profile.Composites {
		since = max(since, composite.Since)
	}
	for _, term := range profile.Terms {
		since = max(since, term.Since)
	}
	return since
}

// formatMarker returns the marker value meaning that all search records have the format of a cluster version. It is greater
// than any composite number.
func formatMarker(version int) uint64 { return 1<<16 | uint64(version) }

// Added returns the sorted marker values of the added composites and terms, which a shard must have before searches use
// them.
func (c Config) Added() (notes []uint64) {
	for _, profile := range c.Profiles {
		for _, composite := range profile.Composites {
			if composite.Since > 0 {
				notes = append(notes, uint64(composite.Number))
			}
		}
		for _, t := range profile.Terms {
			if t.Since > 0 {
				notes = append(notes, formatMarker(t.Since))
			}
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// requiredMarkers returns the values of [Config.Added] plus those for the content of search records.
func (c Config) requiredMarkers() []uint64 {
	notes := c.Added()
	for _, profile := range c.Profiles {
		if profile.DocumentVersion > 0 {
			notes = append(notes, formatMarker(profile.DocumentVersion))
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// HasAllTerms implements shard.Jobs. A true result is cached, since all later writes are complete too.
func (j *jobs) HasAllTerms(ctx context.Context) bool {
	if !j.whole.Load() && j.hasMarkers(ctx, j.all.config.Added()) {
		j.whole.Store(true)
	}
	return j.whole.Load()
}

// HasPostings implements shard.Jobs.
func (j *jobs) HasPostings(ctx context.Context) bool {
	return j.whole.Load() || j.hasMarkers(ctx, slices.DeleteFunc(j.all.config.Added(), func(note uint64) bool { return note >= formatMarker(0) }))
}

// IsReindexed implements shard.Jobs.
func (j *jobs) IsReindexed(ctx context.Context) bool {
	if !j.made.Load() && j.hasMarkers(ctx, j.all.config.requiredMarkers()) {
		j.made.Store(true)
	}
	return j.made.Load()
}

// hasMarkers reports whether the shard's reindex marker contains all the values.
func (j *jobs) hasMarkers(ctx context.Context, notes []uint64) bool {
	if len(notes) == 0 {
		return true
	}
	view, err := requests.LocalView(ctx, j.Replica)
	if err != nil {
		return false
	}
	defer view.Close()
	note, _, err := view.Get(j.CompositesKey())
	return err == nil && HasAll(note.Body, notes)
}

// CompositesKey returns the key of the shard's reindex marker.
func (j *jobs) CompositesKey() record.Key {
	return markerKey(j.claim(), compositesNote)
}

// The stored name of the reindex marker and the prefix of the backfill markers. Splits and merges carry these markers
// over.
const compositesNote, backfillNotes = "composites", "backfill/"

// markerKey returns the key of a shard's named marker.
func markerKey(of shard.Claim, name string) record.Key {
	return record.Key{Subject: of.InternalSubject(name), Table: record.ShardComposites}
}

// HasAll reports whether an encoded marker contains all the numbers, which must be sorted.
func HasAll(note []byte, numbers []uint64) bool {
	for len(note) > 0 && len(numbers) > 0 {
		has, size := binary.Uvarint(note)
		if size <= 0 {
			return false
		}
		note = note[size:]
		if has == numbers[0] {
			numbers = numbers[1:]
		}
	}
	return len(numbers) == 0
}

// markComposites stores the reindex marker. If numbers is empty, it rewrites the current value.
func (j *jobs) markComposites(ctx context.Context, numbers []uint64) error {
	key := j.CompositesKey()
	return j.updateMarker(ctx, key, func(v record.Reader) (record.Mutation, error) {
		now, _, err := v.Get(key)
		body := now.Body
		if len(numbers) > 0 {
			body = nil
		}
		for _, number := range numbers {
			body = binary.AppendUvarint(body, number)
		}
		return record.Mutation{
			Reads:  []record.Read{{Key: key, Version: now.Version}},
			Writes: []record.Write{{Key: key, Version: now.Version + 1, Body: body}},
		}, err
	})
}

// updateMarker runs a transaction on a marker and waits until it is visible locally. Without the wait, a deposed leader could
// scan stale state and miss the last writes of older releases.
func (j *jobs) updateMarker(ctx context.Context, key record.Key, rule base.TxnFunc) error {
	noted, err := j.all.UpdateIn(ctx, j.Replica.Shard, key.Subject, record.RequestID{}, rule)
	if err != nil {
		return err
	}
	return j.Replica.Visible.Wait(ctx, noted.Position.Of(j.Replica.ID).Index)
}

// Reindex adds the missing postings to every record of the shard. It resumes after an error, since some of millions of
// writes are likely to fail.
func (j *jobs) Reindex(ctx context.Context) error {
	if j.reindexing == nil {
		// Proposals from older releases precede this write in the log, so the scan sees them.
		if err := j.markComposites(ctx, nil); err != nil {
			return err
		}
		since, err := j.markReindexStart(ctx)
		if err != nil {
			return err
		}
		j.reindexing = &reindexing{began: j.Replica.Clock.Base.Now(), since: since, next: map[record.Table]record.Slot{}}
	}
	walk := j.reindexing
	for table, profile := range j.Replica.Host.Profiles {
		low, high := j.Replica.State.Slots()
		to := reindexSpec{profile: profile, document: j.all.config.Documents[table], clock: j.Replica.Clock}
		if profile.DocumentVersion > 0 {
			to.since = walk.since
		}
		for low = max(low, walk.next[table]); low <= high; low = walk.next[table] {
			var some scanResult
			err := j.Replica.Host.Workers.Scheduler.Run(ctx, background.Backfill, func(ctx context.Context) (err error) {
				if some, err = j.scanOutdated(ctx, table, to, low, high); err != nil {
					return err
				}
				return j.reindexAll(ctx, to, some.lacking)
			})
			if !j.Replica.Established() {
				return errors.Join(errLeaderChanged, err)
			}
			if err != nil {
				return err
			}
			walk.next[table] = some.next
			walk.records += len(some.lacking)
			if err := j.Replica.Host.Workers.Scheduler.WaitBytes(ctx, background.Backfill, some.looked*lookedBytes+len(some.lacking)*reindexedBytes, background.NoLimit); err != nil {
				return err
			}
		}
	}
	if err := j.markComposites(ctx, j.all.config.requiredMarkers()); err != nil {
		return err
	}
	j.scanEnded(ctx, walk.records > 0, walk.began, "a shard is reindexed", "records", walk.records)
	return nil
}

// markReindexStart returns the log index at which reindexing for the current format first started. The index is stored, so
// that a later leader skips the records already rewritten.
func (j *jobs) markReindexStart(ctx context.Context) (uint64, error) {
	key := markerKey(j.claim(), fmt.Sprint("composites/", j.all.config.composedSince()))
	err := j.updateMarker(ctx, key, func(v record.Reader) (record.Mutation, error) {
		_, found, err := v.Get(key)
		if found || err != nil {
			return record.Mutation{}, err
		}
		return record.Mutation{Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1}}}, nil
	})
	if err != nil {
		return 0, err
	}
	view, err := requests.LocalView(ctx, j.Replica)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	begun, _, err := view.Get(key)
	return begun.Index, err
}

// scanResult is the result of scanning some slots.
type scanResult struct {
	looked  int          // records scanned
	lacking []record.Key // records that need rewriting
	next    record.Slot  // next slot to scan
}

// scanOutdated scans about reindexAtOnce records, starting at slot low, for those that need rewriting.
func (j *jobs) scanOutdated(ctx context.Context, table record.Table, to reindexSpec, low, high record.Slot) (some scanResult, err error) {
	some.looked, some.next, err = j.walk(ctx, table, low, high, func(view *storage.View, found record.Record) error {
		_, _, lacks, err := to.reindexed(view, found.Key)
		if lacks {
			some.lacking = append(some.lacking, found.Key)
		}
		return err
	})
	return some, err
}

// walk visits about reindexAtOnce records of a table, in whole slots starting at low. It returns the number visited and
// the next slot.
func (j *jobs) walk(ctx context.Context, table record.Table, low, high record.Slot, visit func(*storage.View, record.Record) error) (visited int, next record.Slot, err error) {
	view, _, err := j.Replica.StateView(ctx)
	if err != nil {
		return 0, low, err
	}
	defer view.Close()
	next = low
	for found, err := range view.Records(table, low, high) {
		if err != nil {
			return visited, next, err
		}
		slot := found.Key.Slot()
		if slot != next && visited >= reindexAtOnce {
			return visited, slot, nil
		}
		next = slot
		visited++
		if err := cmp.Or(visit(view, found), background.Yield(ctx)); err != nil {
			return visited, next, err
		}
	}
	return visited, high + 1, nil
}

// reindexSpec describes how to reindex the records of one table.
type reindexSpec struct {
	profile *index.Profile
	// Search records written before the log index since are regenerated. If it is 0, none are.
	since    uint64
	document func(record.Reader, record.Record, time.Time) (index.Document, error)
	clock    *shard.ClusterClock
}

// reindexed returns a record's search record, the postings that it should have, and whether it needs rewriting.
func (to reindexSpec) reindexed(view *storage.View, key record.Key) (document []byte, postings []record.Posting, lacks bool, err error) {
	document, has, made, err := view.SearchRecord(key)
	if err != nil || len(document) == 0 {
		return nil, nil, false, err
	}
	postings = to.postings(document, has)
	same := slices.EqualFunc(has, postings, func(a, b record.Posting) bool {
		return a.Code() == b.Code() && string(a.Value) == string(b.Value)
	})
	return document, postings, made < to.since || !same, nil
}

// postings returns the profile's postings for document, plus those in has that do not belong to the profile.
func (to reindexSpec) postings(document index.Document, has []record.Posting) (postings []record.Posting) {
	for _, p := range to.profile.Postings(document) {
		postings = append(postings, record.Posting(p))
	}
	for _, p := range has {
		if !slices.ContainsFunc(to.profile.Composites, func(c index.Composite) bool { return c.Number == p.Field }) {
			postings = append(postings, p)
		}
	}
	return postings
}

// reindexAll gives records the postings that they lack.
func (j *jobs) reindexAll(ctx context.Context, to reindexSpec, keys []record.Key) error {
	for some := range slices.Chunk(keys, reindexAtOnce) {
		if err := background.Yield(ctx); err != nil {
			return err
		}
		asks := make([]base.BatchTxn, len(some))
		for i, key := range some {
			asks[i] = base.BatchTxn{Subject: key.Subject, Rule: to.rule(key)}
		}
		for i, resp := range j.all.UpdateAll(ctx, asks) {
			if resp.Err != nil {
				return fmt.Errorf("%v in table %d: %w", some[i].Subject, some[i].Table, resp.Err)
			}
		}
	}
	return nil
}

// rule returns the transaction that reindexes a record without changing its client-visible version.
func (to reindexSpec) rule(key record.Key) base.TxnFunc {
	return func(v record.Reader) (record.Mutation, error) {
		state, here := stateOf(v)
		if !here {
			return record.Mutation{}, errLeaderChanged
		}
		now, found, err := state.Get(key)
		if err != nil || !found {
			return record.Mutation{}, err
		}
		document, postings, lacks, err := to.reindexed(state, key)
		if err != nil || !lacks {
			return record.Mutation{}, err
		}
		if to.document != nil {
			if document, err = to.document(v, now, to.clock.Now()); err != nil {
				return record.Mutation{}, err
			}
			postings = to.postings(document, postings)
		}
		return record.Mutation{
			Reads: []record.Read{{Key: key, Version: now.Version}},
			Writes: []record.Write{{
				Key: key, Version: now.Version, Reindexes: now.Index, Attributes: now.Attributes, Body: now.Body,
				Document: document, Postings: postings,
			}},
		}, nil
	}
}
