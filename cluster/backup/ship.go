package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"vertebra/cluster/backup/archive"
	"vertebra/cluster/backup/objstore"
	"vertebra/cluster/faultpoint"
	"vertebra/consensus"
)

const (
	// maxFragmentBytes is the most log of one shard that passes through the leader into a journal object. A replica
	// writes anything larger as a segment. maxJournalBytes limits the sum for all shards.
	maxFragmentBytes = 256 << 10
	maxJournalBytes  = 16 << 20
	// A chain's journalled entries are written as a segment when they reach flushBytes or are flushPaces old.
	flushBytes = 1 << 20
	flushPaces = 600
)

// errReplaced means that the newest backup was deleted, corrupted or overwritten, so the run must reread the archive.
var errReplaced = errors.New("the newest backup has changed in the archive")

// ship extends the chains of the newest backup to the last of some cuts, and writes the cuts that differ from their
// predecessors. If repair is set, it writes a cut that does not depend on the existing journal.
func (r *run) ship(ctx context.Context, cuts []timedCut, repair bool) error {
	last := cuts[len(cuts)-1]
	if err := r.checkShippable(ctx, last.Cut); err != nil {
		return err
	}
	if err := r.flushDue(ctx, last.Shards, repair); err != nil {
		return err
	}
	var batch []archive.Cut
	newest := r.written
	for _, timed := range cuts {
		cut, ok := onChains(timed.Cut, r.chains)
		idle := sameEntries(cut, newest)
		if ok && cut.Time.After(newest.Time) && (repair || !idle || cut.Time.Sub(newest.Time) >= newest.Interval()) {
			cut.Idle = idle
			batch, newest = append(batch, cut), cut
		}
	}
	if len(batch) > 0 {
		if err := r.writeBatch(ctx, batch); err != nil {
			return err
		}
		r.written = batch[len(batch)-1]
		if repair {
			r.health.update(func(h *health) { delete(h.damage, archive.JournalDamage) })
		}
	}
	if sameEntries(last.Cut, r.written) {
		r.health.wrote(archive.Moment{Backup: *r.backup, Cut: r.written}, last.Time, r.service.clock.Now())
	}
	r.forget(last.Time)
	return nil
}

func sameEntries(a, b archive.Cut) bool {
	return slices.EqualFunc(a.Shards, b.Shards, func(a, b archive.ShardCut) bool { return sameSlots(a, b) && a.Matches(b.EntryID) })
}

// checkShippable checks that the run still owns the archive, and that the newest backup can be extended to a cut.
func (r *run) checkShippable(ctx context.Context, to archive.Cut) error {
	if err := r.at.CheckClaim(ctx, r.writer); err != nil {
		return err
	}
	stored, err := r.at.Backup(ctx, r.backup.ID)
	if objstore.IsUnreadable(err) || err == nil && !stored.Time.Equal(r.backup.Time) {
		return errReplaced
	} else if err != nil {
		return err
	}
	for _, of := range r.backup.Shards {
		c := r.chains[of.Shard]
		if !slices.ContainsFunc(to.Shards, func(now archive.ShardCut) bool { return sameSlots(now, of) }) {
			c.ended = true // the shard was split or merged
		}
		if c.ended && err == nil {
			err = fmt.Errorf("shard %d: %w", of.Shard, errGap)
		}
	}
	return err
}

// flushDue writes journalled entries as segments. It flushes at most one chain because of its age, so that the number
// of objects does not grow with the number of shards.
func (r *run) flushDue(ctx context.Context, shards []archive.ShardCut, all bool) error {
	var oldest *chain
	before := r.service.clock.Now().Add(-flushPaces * r.service.pace)
	for _, of := range shards {
		if c := r.chains[of.Shard]; len(c.journalled.entries) > 0 && c.journalled.since.Before(before) {
			oldest, before = c, c.journalled.since
		}
	}
	return each(shards, func(of archive.ShardCut) error {
		if c := r.chains[of.Shard]; all || c == oldest || c.journalled.bytes >= flushBytes {
			return r.flush(ctx, c)
		}
		return nil
	})
}

// writeBatch writes cuts, and the log up to the last of them, and sets their journal ranges.
func (r *run) writeBatch(ctx context.Context, batch []archive.Cut) error {
	last, name, now := batch[len(batch)-1], batch[0].JournalName(), r.service.clock.Now()
	limit := min(maxFragmentBytes, maxJournalBytes/len(last.Shards))
	var mu sync.Mutex
	fragments, next := map[string][]byte{}, map[uint16]journalled{}
	err := each(last.Shards, func(to archive.ShardCut) error {
		c := r.chains[to.Shard]
		if c.Index < to.Index {
			if fragment, entries := r.fetch(ctx, c, to, limit); fragment != nil {
				j := c.journalled
				if len(j.entries) == 0 {
					j = journalled{since: now, first: r.journalObjects}
					j.After, j.Backup, j.First = c.EntryID, r.backup.ID, name
				}
				j.Last, j.Objects = name, r.journalObjects-j.first+1
				j.append(entries)
				mu.Lock()
				defer mu.Unlock()
				fragments[c.Chain], next[to.Shard] = fragment, j
				return nil
			}
		}
		return r.extend(ctx, r.at.address(r.at.BackupName(r.backup.ID)), c, to)
	})
	if err != nil {
		return err
	}
	for _, cut := range batch {
		for i, of := range cut.Shards {
			j, changed := next[of.Shard]
			if !changed {
				j = r.chains[of.Shard].journalled
			}
			cut.Shards[i].Journal = j.JournalRange
		}
	}
	faultpoint.Reach(ctx, faultpoint.BackupLogWritten)
	if err = r.at.PutJournal(ctx, r.backup.ID, batch, fragments); errors.Is(err, objstore.ErrExists) {
		r.forget(batch[0].Time.Add(time.Nanosecond)) // an attempt that seemed to fail took this name
	} else if err == nil {
		err = r.checkMounted(ctx)
	}
	if err != nil {
		return err
	}
	r.journalObjects++
	for id, j := range next {
		c := r.chains[id]
		c.journalled, c.EntryID = j, j.entries[len(j.entries)-1].ID()
		r.service.metrics.written.WithLabelValues("log").Add(float64(len(fragments[c.Chain])))
	}
	return nil
}

// fetch gets the entries between the end of a chain and a cut from a replica. It returns nil if they exceed limit bytes
// or no replica provides them.
func (r *run) fetch(ctx context.Context, c *chain, to archive.ShardCut, limit int) ([]byte, []consensus.RawEntry) {
	req := fetchRequest{Shard: c.Shard, After: c.EntryID, Through: to.EntryID, Limit: limit}
	for _, server := range r.service.logSources(c.Shard, r.service.host.Server) {
		resp, _ := r.service.send(ctx, server, request{Fetch: &req}) // extend reports the error if all replicas fail
		if resp.Fetched == nil {
			continue
		}
		if _, entries, err := archive.DecodeSegment(resp.Fetched.Segment); err == nil {
			return resp.Fetched.Segment, entries
		}
		break
	}
	return nil, nil
}

// onChains returns a copy of a cut that names the given chains. It returns false if they cover different slots.
func onChains(cut archive.Cut, chains map[uint16]*chain) (archive.Cut, bool) {
	cut.Shards = slices.Clone(cut.Shards)
	for i, of := range cut.Shards {
		c := chains[of.Shard]
		if c == nil || !sameSlots(c.ShardCut, of) {
			return cut, false
		}
		cut.Shards[i].Chain = c.Chain
	}
	return cut, true
}
