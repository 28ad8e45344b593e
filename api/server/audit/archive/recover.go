package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	// crashedAfter is how long a node that has crashed may count as lost before its entries are recovered. If it returns
	// later, its last changes have two entries.
	crashedAfter = 2 * time.Second
	// giveUpAfter is how long any node may be unreachable before its log is recovered for the last time. It must be well
	// within the day for which outcomes, and so receipts, are kept.
	giveUpAfter = time.Hour
	// recoveryRetry is the pause after a failed attempt to recover entries.
	recoveryRetry = 5 * time.Second
)

// recoverEntries makes the audit entries of the changes whose own entries are lost, until ctx is done. Those are the
// last ones before a crash of this node, which has run since started, and the last ones of each node that is gone.
//
// The first node that is not lost does the latter. Each step may be repeated, by any node:
//
//  1. Collect the log's receipts since its Anchor.CompleteTo from the outcomes of all shards.
//  2. Drop those whose number is in an entry that the shards have.
//  3. Append one entry for each remaining number to this node's log, and wait until they have been shipped.
//  4. Mark the anchor as recovered.
func (s *Shipper) recoverEntries(ctx context.Context, started time.Time) {
	if s.Cluster.Snapshots() == nil {
		return
	}
	if s.Before != nil {
		s.Before(ctx)
	}
	var settled []string // the logs that were in use when every other one had been recovered
	crashes := map[string]time.Time{}
	failing := false
	for pause := shipEvery; pacing.Sleep(ctx, pause); {
		var err error
		if s.recovering.Load() {
			err = s.recoverOwn(ctx, started)
		}
		inUse, isFirst := s.logsInUse()
		if err == nil && isFirst {
			err = s.recoverCrashed(ctx, crashes)
		}
		if err == nil && isFirst && !slices.Equal(inUse, settled) {
			if err = s.recoverOthers(ctx, inUse); err == nil {
				settled = inUse
			}
		}
		if err != nil && !failing && ctx.Err() == nil {
			s.Logger.Warn("cannot recover the audit entries of a lost log yet; retrying", "error", err)
		}
		if failing, pause = err != nil, shipEvery; failing {
			pause = recoveryRetry
		}
	}
}

// logsInUse returns the logs of the members that have not been given up, and reports whether this node is the first that
// is not lost.
func (s *Shipper) logsInUse() (logs []string, isFirst bool) {
	first := ""
	for _, m := range s.Cluster.Members() {
		if m.LostSince.IsZero() {
			first = cmp.Or(first, m.Server)
		}
		if m.LostSince.IsZero() || s.Cluster.Now().Sub(m.LostSince) < giveUpAfter {
			logs = append(logs, m.Server)
		}
	}
	return logs, first == s.Log.Name()
}

// recoverOwn recovers the entries that this node lost in its crash.
func (s *Shipper) recoverOwn(ctx context.Context, started time.Time) error {
	if err := s.awaitShipping(ctx); err != nil {
		return err
	}
	anchor, _, err := ReadAnchor(ctx, s.Cluster, s.Log.Name())
	if err != nil {
		return err
	}
	if err := s.recoverLog(ctx, s.Log.Name(), anchor.CompleteTo, started.UnixMicro()); err != nil {
		return err
	}
	s.recovering.Store(false)
	return nil
}

// recoverCrashed recovers the entries of the members that are lost without having stopped. done has, for each log, the
// latest loss for which that has happened. It omits step 4, because a node that is only cut off may still make changes.
func (s *Shipper) recoverCrashed(ctx context.Context, done map[string]time.Time) error {
	for _, m := range s.Cluster.Members() {
		if m.Left || !m.LostSince.After(done[m.Server]) || s.Cluster.Now().Sub(m.LostSince) < crashedAfter {
			continue
		}
		anchor, _, err := ReadAnchor(ctx, s.Cluster, m.Server)
		if err == nil && !anchor.Recovered {
			err = s.recoverLog(ctx, m.Server, anchor.CompleteTo, math.MaxInt64)
		}
		if err != nil {
			return fmt.Errorf("log %s: %w", m.Server, err)
		}
		done[m.Server] = m.LostSince
	}
	return nil
}

// recoverOthers recovers the entries of every log that is not in use.
func (s *Shipper) recoverOthers(ctx context.Context, inUse []string) error {
	records, err := s.Cluster.ControlRecords(ctx, record.AuditLogs)
	if err != nil {
		return err
	}
	// A node that has just joined may have anchored its log since inUse was made.
	joined, _ := s.logsInUse()
	for _, rec := range records {
		anchor, err := anchors.Value(rec)
		if err != nil || rec.Key != anchorKey(anchor.Log) { // the table has other records too
			continue
		}
		if anchor.Recovered || slices.Contains(inUse, anchor.Log) || slices.Contains(joined, anchor.Log) {
			continue
		}
		if anchor.Shipped > 0 || anchor.CompleteTo > 0 { // an earlier release wrote no receipts
			if err := s.recoverLog(ctx, anchor.Log, anchor.CompleteTo, math.MaxInt64); err != nil {
				return fmt.Errorf("log %s: %w", anchor.Log, err)
			}
		}
		anchor.Recovered = true
		err = backend.Update(ctx, s.Cluster, rec.Key.Subject, func(tx *txn.Tx) error {
			if tx.Version(rec.Key) == rec.Version { // otherwise the node has returned
				anchors.Put(tx, rec.Key, anchor)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// recoverLog performs steps 1 to 3 for the requests of a log that ended after completeTo and began before until.
func (s *Shipper) recoverLog(ctx context.Context, log string, completeTo, until int64) error {
	entries, err := s.receipts(ctx, log, completeTo-longestRequest.Microseconds(), until)
	if err != nil {
		return err
	}
	if entries, err = s.withoutLogged(ctx, log, entries, until); err != nil {
		return err
	}
	if len(entries) == 0 {
		return nil
	}
	for batch := range slices.Chunk(entries, 64) {
		if err := s.Log.Append(batch...); err != nil {
			return err
		}
	}
	s.Logger.Warn("recovered the audit entries of changes whose node had not replicated them",
		"log", log, "entries", len(entries))
	return s.awaitShipping(ctx)
}

// awaitShipping waits until the entries that this node's log has now are in the shards.
func (s *Shipper) awaitShipping(ctx context.Context) error {
	for now := s.Cluster.Now().UnixMicro(); s.completeTo.Load() <= now; {
		if !pacing.Sleep(ctx, shipEvery) {
			return ctx.Err()
		}
	}
	return nil
}

// receipts returns the entries in a log's receipts between two times, oldest first.
func (s *Shipper) receipts(ctx context.Context, log string, from, until int64) (entries []audit.Entry, err error) {
	tag, worker := audit.TagOf(log), s.Cluster.Scheduler().Worker(background.Backfill)
	var page []audit.Entry
	visit := func(subject record.Subject, r record.Reader) error {
		for rec, err := range r.Scan(subject, record.Outcomes) {
			if err != nil {
				return err
			}
			outcome, err := record.DecodeOutcome(rec.Body)
			if err != nil {
				return err
			}
			e, found, err := audit.ParseReceipt(outcome.Receipt, tag)
			if err != nil {
				return err
			}
			if found && from <= e.Time && e.Time < until {
				e.Status, e.Code = 200, audit.Recovered
				page = append(page, e)
			}
		}
		return nil
	}
	snapshots := s.Cluster.Snapshots()
	moment, err := snapshots.Moment(ctx)
	for at := (record.Cursor{}); err == nil && at.Slot <= record.ControlSlot; {
		page = page[:0]
		var next record.Cursor
		next, err = snapshots.Walk(ctx, moment, at, []record.Table{record.Outcomes}, visit)
		switch {
		case errors.Is(err, record.ErrMomentGone): // a later one has the same receipts
			moment, err = snapshots.Moment(ctx)
		case err == nil:
			at, entries = next, append(entries, page...)
			err = worker.Pace(ctx)
		}
	}
	slices.SortStableFunc(entries, func(a, b audit.Entry) int { return cmp.Compare(a.Time, b.Time) })
	return entries, err
}

// withoutLogged returns the entries that the shards lack for a log's receipts, which are in order of time. The run of
// the node that made the receipts had ended by until.
func (s *Shipper) withoutLogged(ctx context.Context, log string, receipts []audit.Entry,
	until int64) ([]audit.Entry, error) {
	if len(receipts) == 0 {
		return nil, nil
	}
	// A receipt is made before its change, and so is never later than its entry.
	q := audit.Query{
		From: time.UnixMicro(receipts[0].Time), To: time.UnixMicro(receipts[len(receipts)-1].Time).Add(longestRequest),
	}
	logged := loggedChanges{}
	stored := &Archive{Cluster: s.Cluster, Objects: s.Objects}
	err := stored.each(ctx, q, []record.Subject{""}, func(r *audit.Record) error {
		isOwn := r.Log == log && r.Time < until
		if r.Changes && (isOwn || r.Code == audit.Recovered) {
			logged.add(&r.Entry)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return logged.missing(receipts), nil
}
