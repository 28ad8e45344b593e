package jobs

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/cluster/background"
	"vertebra/cluster/shard"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// A build may find records by composites and terms that earlier ones did not know (index.Composite.Since,
// index.Term.Since), or make search records of something more (index.Profile.Made). The leader of each
// shard gives that to the records that were written before, through the log like every change, and notes
// in the shard when all have it. Searches go another way until then.

const (
	// reindexEvery is how often a node looks whether a shard that it leads is to be reindexed: soon,
	// since one that begins empty is done at once. While something goes wrong it waits longer each
	// time, up to reindexPause: a record that cannot be written may stay for months.
	reindexEvery, reindexPause = shard.Tick, time.Minute
	// reindexAtOnce is about how many records are looked at on one view, and how many decisions
	// are taken together.
	reindexAtOnce = 256
	// lookedBytes and reindexedBytes are what a record counts for with the node's scheduler:
	// reading its search record, and writing it on all replicas.
	lookedBytes, reindexedBytes = 128, 4 << 10
)

// errElsewhere: the shard is led by another node now, which begins from the start.
var errElsewhere = errors.New("cluster: another node reindexes the shard")

// reindexing is how far a replica has reindexed its shard.
type reindexing struct {
	began   time.Time
	since   uint64                       // the log index from which on every node's build knew what is added
	records int                          // that were written again
	next    map[record.Table]record.Slot // where to go on
}

// ReindexLoop reindexes and backfills the shards that this node leads, one after the other.
func (a *All) ReindexLoop(ctx context.Context) {
	for wait := reindexEvery; ; {
		select {
		case <-shard.OnTick(a.host.Clock.Base, wait):
		case <-ctx.Done():
			return
		}
		next := reindexEvery
		for _, s := range a.Shards()[1:] {
			r := s.Held.Load()
			if r == nil || !r.Established() {
				continue
			}
			j := Of(r)
			if j.isFrozen() || (shard.Merger{Replica: r}).FrozenNeighbour() != nil {
				continue // both have noted the same, and the merged shard goes on from that
			}
			// After an error a backfill goes on where it was.
			var failed error
			for _, b := range j.all.config.Backfills {
				if j.Host.Places.Version() < b.Since {
					continue // more would be left out behind it
				}
				if err := j.Backfill(ctx, b); err != nil {
					failed = errors.Join(failed, err)
				}
			}
			// Until the last older build is gone, more is written that would have to be reindexed.
			if j.Host.Places.Version() >= j.all.config.composedSince() && !j.IsMade(ctx) {
				failed = errors.Join(failed, j.Reindex(ctx))
			}
			if failed != nil && !errors.Is(failed, errElsewhere) && ctx.Err() == nil {
				a.host.Log.Warn("reindexing a shard is put off", "shard", r.ID, "error", failed)
				next = min(2*wait, reindexPause)
			}
		}
		wait = next
	}
}

// ComposedSince is the cluster version since which records are found by all that this build finds them by.
func (c Config) composedSince() int {
	since := shard.VersionReindexes
	for _, profile := range c.Profiles {
		since = max(since, ComposedSince(profile))
	}
	return since
}

// ComposedSince is the cluster version since which all composites and terms of a profile are there.
func ComposedSince(profile *index.Profile) int {
	since := profile.Made
	for _, composite := range profile.Composites {
		since = max(since, composite.Since)
	}
	for _, term := range profile.Terms {
		since = max(since, term.Since)
	}
	return since
}

// madeNote is what a shard notes of a cluster version: all search records are made as by its builds. It
// stands above the numbers of all composites.
func madeNote(version int) uint64 { return 1<<16 | uint64(version) }

// Added lists what was added to that by which records are found, as a shard notes it: a search needs it.
func (c Config) Added() (notes []uint64) {
	for _, profile := range c.Profiles {
		for _, composite := range profile.Composites {
			if composite.Since > 0 {
				notes = append(notes, uint64(composite.Number))
			}
		}
		for _, t := range profile.Terms {
			if t.Since > 0 {
				notes = append(notes, madeNote(t.Since))
			}
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// owed is added, and how search records are made.
func (c Config) owed() []uint64 {
	notes := c.Added()
	for _, profile := range c.Profiles {
		if profile.Made > 0 {
			notes = append(notes, madeNote(profile.Made))
		}
	}
	slices.Sort(notes)
	return slices.Compact(notes)
}

// IsWhole reports whether all records of the shard have the postings of all composites, and all terms.
// Once they have, they do for good: whatever is written later has them.
func (j *jobs) IsWhole(ctx context.Context) bool {
	if !j.whole.Load() && j.hasNoted(ctx, j.all.config.Added()) {
		j.whole.Store(true)
	}
	return j.whole.Load()
}

// HasPostings reports whether all records of the shard have the postings of all composites.
func (j *jobs) HasPostings(ctx context.Context) bool {
	return j.whole.Load() || j.hasNoted(ctx, slices.DeleteFunc(j.all.config.Added(), func(note uint64) bool { return note >= madeNote(0) }))
}

// IsMade reports whether the shard is whole, and all search records are made as by this build.
func (j *jobs) IsMade(ctx context.Context) bool {
	if !j.made.Load() && j.hasNoted(ctx, j.all.config.owed()) {
		j.made.Store(true)
	}
	return j.made.Load()
}

// hasNoted reports whether the shard's note has all of these.
func (j *jobs) hasNoted(ctx context.Context, notes []uint64) bool {
	if len(notes) == 0 {
		return true
	}
	view, err := j.View(ctx)
	if err != nil {
		return false
	}
	defer view.Close()
	note, _, err := view.Get(j.CompositesKey())
	return err == nil && HasAll(note.Body, notes)
}

// CompositesKey is where a shard says which added composites all of its records have.
func (j *jobs) CompositesKey() record.Key {
	return noteKey(j.claim(), compositesNote)
}

// The names of the notes that a split or a merge hands down: that of the composites, and what those of backfills begin with. On disk.
const compositesNote, backfillNotes = "composites", "backfill/"

// noteKey is where a shard has the note of a name.
func noteKey(of shard.Claim, name string) record.Key {
	return record.Key{Subject: of.Own(name), Table: record.ShardComposites}
}

// HasAll reports whether a shard's note has all of the numbers, which rise.
func HasAll(note []byte, numbers []uint64) bool {
	for len(note) > 0 && len(numbers) > 0 {
		has, size := binary.Uvarint(note)
		if size <= 0 {
			return false
		}
		if note = note[size:]; has == numbers[0] {
			numbers = numbers[1:]
		}
	}
	return len(numbers) == 0
}

// noteComposites writes what all records of the shard have; with nothing it writes again what the note says.
func (j *jobs) noteComposites(ctx context.Context, numbers []uint64) error {
	key := j.CompositesKey()
	return j.note(ctx, key, func(v record.Reader) (record.Mutation, error) {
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

// note takes a decision on a note of the shard, and returns when this replica shows what came of it. A leader that was
// deposed and does not know it would walk through what the shard was before, and miss what earlier builds wrote last.
func (j *jobs) note(ctx context.Context, key record.Key, rule shard.Rule) error {
	noted, err := j.Shard.Decide(ctx, key.Subject, record.RequestID{}, rule)
	if err != nil {
		return err
	}
	return j.Visible.Wait(ctx, noted.Position.Of(j.ID).Index)
}

// Reindex gives every record of the shard the postings that it lacks. After an error it goes on
// where it was: among millions of records one write gets no answer.
func (j *jobs) Reindex(ctx context.Context) error {
	if j.reindexing == nil {
		// What earlier builds have proposed is in the log before this, so the walk sees it.
		if err := j.noteComposites(ctx, nil); err != nil {
			return err
		}
		since, err := j.noteBegun(ctx)
		if err != nil {
			return err
		}
		j.reindexing = &reindexing{began: j.Clock.Base.Now(), since: since, next: map[record.Table]record.Slot{}}
	}
	walk := j.reindexing
	for table, profile := range j.Host.Profiles {
		low, high := j.State.Slots()
		to := remaking{profile: profile, document: j.all.config.Documents[table], clock: j.Clock}
		if profile.Made > 0 {
			to.since = walk.since
		}
		for low = max(low, walk.next[table]); low <= high; low = walk.next[table] {
			some, err := j.look(ctx, table, to, low, high)
			if err == nil {
				err = j.reindexAll(ctx, to, some.lacking)
			}
			if !j.Established() {
				return errors.Join(errElsewhere, err)
			}
			if err != nil {
				return err
			}
			walk.next[table] = some.next
			walk.records += len(some.lacking)
			if err := j.Host.Scheduler.WaitBytes(ctx, background.Backfill, some.looked*lookedBytes+len(some.lacking)*reindexedBytes, background.NoLimit); err != nil {
				return err
			}
		}
	}
	if err := j.noteComposites(ctx, j.all.config.owed()); err != nil {
		return err
	}
	j.Host.Log.Info("a shard is reindexed", "shard", j.ID, "records", walk.records, "seconds", j.Clock.Base.Now().Sub(walk.began).Seconds())
	return nil
}

// noteBegun returns the log index at which the shard's leader found for the first time that every node
// knows what this build adds. Another leader goes by the same, and leaves alone what was done.
func (j *jobs) noteBegun(ctx context.Context) (uint64, error) {
	key := noteKey(j.claim(), fmt.Sprint("composites/", j.all.config.composedSince()))
	err := j.note(ctx, key, func(v record.Reader) (record.Mutation, error) {
		_, found, err := v.Get(key)
		if found || err != nil {
			return record.Mutation{}, err
		}
		return record.Mutation{Reads: []record.Read{{Key: key}}, Writes: []record.Write{{Key: key, Version: 1}}}, nil
	})
	if err != nil {
		return 0, err
	}
	view, err := j.View(ctx)
	if err != nil {
		return 0, err
	}
	defer view.Close()
	begun, _, err := view.Get(key)
	return begun.Index, err
}

// lookedAt is what looking through some slots has found.
type lookedAt struct {
	looked  int          // records
	lacking []record.Key // those of them that lack postings
	next    record.Slot  // where to go on
}

// look looks through slots from low on, for about reindexAtOnce records.
func (j *jobs) look(ctx context.Context, table record.Table, to remaking, low, high record.Slot) (some lookedAt, err error) {
	some.looked, some.next, err = j.walk(ctx, table, low, high, func(view *storage.View, found record.Record) error {
		_, _, lacks, err := to.reindexed(view, found.Key)
		if lacks {
			some.lacking = append(some.lacking, found.Key)
		}
		return err
	})
	return some, err
}

// walk shows visit the records of a table from slot low on, about reindexAtOnce of them. It returns
// how many those were, and the slot to go on with.
func (j *jobs) walk(ctx context.Context, table record.Table, low, high record.Slot, visit func(*storage.View, record.Record) error) (visited int, next record.Slot, err error) {
	view, _, err := j.StateView(ctx)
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
		if err := visit(view, found); err != nil {
			return visited, next, err
		}
	}
	return visited, high + 1, nil
}

// remaking is what reindexing makes of the records of a table.
type remaking struct {
	profile *index.Profile
	// since is the log index before which search records are to be made again; 0: none are.
	since    uint64
	document func(record.Reader, record.Record, time.Time) (index.Document, error)
	clock    *shard.ClusterClock
}

// reindexed returns a record's search record, the postings that it should have, and whether it has to be
// written again. Postings that are none of the profile's stay.
func (to remaking) reindexed(view *storage.View, key record.Key) (document []byte, postings []record.Posting, lacks bool, err error) {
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

// postings returns those of a search record, and those that it has and that are none of the profile's.
func (to remaking) postings(document index.Document, has []record.Posting) (postings []record.Posting) {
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
func (j *jobs) reindexAll(ctx context.Context, to remaking, keys []record.Key) error {
	for some := range slices.Chunk(keys, reindexAtOnce) {
		asks := make([]shard.Ask, len(some))
		for i, key := range some {
			asks[i] = shard.Ask{Subject: key.Subject, Rule: to.rule(key)}
		}
		for i, answer := range j.all.DecideAll(ctx, asks) {
			if answer.Err != nil {
				return fmt.Errorf("%v in table %d: %w", some[i].Subject, some[i].Table, answer.Err)
			}
		}
	}
	return nil
}

// rule decides what a record gets. The version that clients know stays.
func (to remaking) rule(key record.Key) shard.Rule {
	return func(v record.Reader) (record.Mutation, error) {
		state, here := stateOf(v)
		if !here {
			return record.Mutation{}, errElsewhere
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
