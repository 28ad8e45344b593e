package archive

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/storage/record"
)

const (
	// shipEvery is the minimum interval between shipping rounds.
	shipEvery = time.Second
	// shipPace is the delay that each shipped block adds before the next round. Every block is a raft entry, so without
	// pacing, reads spread over many shards would cost one entry each.
	shipPace = time.Second / 16
	// shipLines is the approximate limit on entries per round.
	shipLines = 20_000
	// A round writes one block at a time for each linesPerWriter lines of backlog, but at least minWriters.
	minWriters, linesPerWriter = 4, 500
	// shipTimeout is the timeout for one write.
	shipTimeout = 5 * time.Second
	// listRetry is the pause after a failure to add homes.
	listRetry = time.Minute
	// anchorEvery is the interval between updates of the log's anchor.
	anchorEvery = 10 * time.Second
)

// Shipper copies a node's audit entries to the patients' shards. Only Retain may be called concurrently with Run.
//
// It ships in rounds. A round is a range of the log and a count of homes. Both are recorded in the log before any of
// its blocks is written, so the same blocks can be rebuilt at any time. A home that fails a write is stalled: later
// rounds pass it by, and stay unfinished. Once it accepts that write, catchUp rebuilds the rounds that it lacks. The
// log's shipped mark never passes an unfinished round, so nothing unshipped is trimmed.
type Shipper struct {
	Cluster backend.Cluster
	Log     *audit.Log
	// Keep is the retention of blocks in the shards, and KeepLocal that of shipped segments on the node.
	Keep, KeepLocal time.Duration
	Logger          *slog.Logger
	// If set, Before runs before any entries are recovered. It can ship former logs, whose entries then need no recovery.
	Before func(context.Context)
	// Objects reads the entries that have moved. If it is nil, a recovery that needs them fails.
	Objects *Objects
	// If set, Speedup shortens the time until an added home is first indexed.
	Speedup Speedup

	homes map[homeID]record.Subject
	// listed is the number of doublings that the control group is known to list. After a failure to extend the list,
	// the next attempt is at listAgain.
	listed    uint8
	listAgain time.Time
	// unfinished lists the rounds after the shipped mark, oldest first. It is read from the log before loaded is set.
	unfinished []round
	loaded     bool
	// stalled holds the failed write of each stalled home, and retries counts the attempts to repeat those writes.
	stalled map[homeID]failedWrite
	retries int
	// newest reads the entries of new rounds, and oldest those of unfinished ones.
	newest, oldest logCursor
	// nextRound is when the next round is due. blocksShipped counts the blocks since the last pause.
	nextRound     time.Time
	blocksShipped int
	// anchored is the time of the last anchor update, and anchoredAt the end of the log at that time.
	anchored   time.Time
	anchoredAt uint64
	failing    bool
	// published is the value of Keep that the control group is known to have.
	published time.Duration
	// completeTo is a time before which every entry has been shipped, in Unix microseconds. It does not reach the anchor
	// while recovering is set, because the entries that a crash has lost are still missing.
	completeTo atomic.Int64
	recovering atomic.Bool
	// retained passes new values from Retain to Run.
	retained atomic.Pointer[[2]time.Duration]
}

// Retain updates Keep and KeepLocal while Run is running.
func (s *Shipper) Retain(keep, keepLocal time.Duration) {
	s.retained.Store(&[2]time.Duration{keep, keepLocal})
}

// addressedBlock is a block with its home.
type addressedBlock struct {
	block   audit.Block
	home    homeID
	subject record.Subject
}

// Run ships entries until ctx is done, and then tries to ship any that pacing has delayed. Meanwhile it recovers
// the entries of lost logs.
func (s *Shipper) Run(ctx context.Context) {
	var recovery sync.WaitGroup
	defer recovery.Wait()
	s.recovering.Store(s.Log.Crashed())
	started := s.Cluster.Now()
	recovery.Go(func() { s.recoverEntries(ctx, started) })
	tick := time.NewTicker(shipEvery)
	defer tick.Stop()
	s.Log.SetRetention(s.Keep)
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			s.shipLast(context.WithoutCancel(ctx))
			return
		}
		if now := s.retained.Swap(nil); now != nil {
			s.Keep, s.KeepLocal = now[0], now[1]
			s.Log.SetRetention(s.Keep)
		}
		_, err := s.step(ctx, s.isDue(time.Now()))
		if err != nil && !s.failing && ctx.Err() == nil {
			s.Logger.Warn("cannot ship audit entries to the shards; keeping them on this node and retrying", "error", err)
		}
		s.failing = err != nil
		_ = s.publishRetention(ctx) // the next round tries again
	}
}

// isDue reports whether the pause has ended, or the backlog is about to outgrow the log's cache.
func (s *Shipper) isDue(now time.Time) bool {
	begun := max(s.Log.ShippingProgress())
	number, _ := s.Log.End()
	return !now.Before(s.nextRound) || number-min(number, begun) >= shipLines
}

// Round ships the waiting entries regardless of pacing, and reports whether unfinished rounds are ready to be continued.
// It returns an error if a home is stalled.
func (s *Shipper) Round(ctx context.Context) (more bool, err error) { return s.step(ctx, true) }

// step continues unfinished rounds, ships new entries if they are due, and updates the anchor even if shipping failed.
func (s *Shipper) step(ctx context.Context, due bool) (more bool, err error) {
	more, err = s.advance(ctx, due)
	return more, cmp.Or(err, s.anchorAndTrim(ctx))
}

// advance is step without the anchor.
func (s *Shipper) advance(ctx context.Context, due bool) (more bool, err error) {
	if err = s.load(); err == nil {
		s.addHomes(ctx)
		more, err = s.catchUp(ctx)
		if due {
			err = errors.Join(err, s.ship(ctx))
		}
	}
	return more, cmp.Or(err, s.stallError())
}

// addHomes lists the homes that are due. Until that succeeds, rounds use fewer homes, so that shipping does not depend
// on the control group.
func (s *Shipper) addHomes(ctx context.Context) {
	due := dueDoublings(s.Cluster)
	if due <= s.listed || time.Now().Before(s.listAgain) {
		return
	}
	if err := listHomeCounts(ctx, s.Cluster, due); err == nil {
		s.listed = due
	} else if ctx.Err() == nil {
		s.listAgain = time.Now().Add(listRetry)
		s.Logger.Warn("cannot spread audit entries over the added shards; using fewer and retrying", "error", err)
	}
}

// ship begins rounds until no entries are waiting, and schedules the next.
func (s *Shipper) ship(ctx context.Context) error {
	began, now := time.Now(), s.Cluster.Now()
	s.blocksShipped = 0
	for s.loaded && ctx.Err() == nil {
		full, err := s.shipNew(ctx)
		if err != nil {
			return err
		}
		s.nextRound = began.Add(time.Duration(s.blocksShipped) * shipPace)
		if !full {
			if len(s.unfinished) == 0 {
				s.completeTo.Store(now.UnixMicro())
			}
			break
		}
		if time.Since(began) >= anchorEvery { // let step update the anchor and retry stalled homes
			s.nextRound = began
			break
		}
	}
	return nil
}

// shipLast makes a brief attempt at shutdown to ship entries delayed by pacing. Any others are shipped after the
// restart.
func (s *Shipper) shipLast(ctx context.Context) {
	if time.Until(s.nextRound) > shipEvery {
		ctx, cancel := context.WithTimeout(ctx, shipEvery)
		defer cancel()
		_ = s.ship(ctx) // the entries remain in the log
	}
}

// shipNew ships one new round, if there are entries, and reports whether it was full.
func (s *Shipper) shipNew(ctx context.Context) (full bool, err error) {
	r := round{after: max(s.Log.ShippingProgress()), doublings: min(dueDoublings(s.Cluster), s.listed)}
	var lines []audit.Line
	if lines, r.through, err = s.newest.next(s.Log, r.after); err != nil || len(lines) == 0 {
		return false, err
	}
	if err := s.Log.MarkShipping(audit.Round{Through: r.through, Doublings: r.doublings}); err != nil {
		s.loaded = false // the mark may be in the log nevertheless
		return false, err
	}
	s.newest.drop(r.through)
	written, err := s.writeRound(ctx, &r, lines)
	s.blocksShipped += written
	s.unfinished = append(s.unfinished, r)
	return len(lines) >= shipLines, errors.Join(err, s.markShipped())
}

// writeRound writes the blocks that r lacks, except to stalled homes, and returns how many it tried. A failed write
// stalls its home, and is not an error here.
func (s *Shipper) writeRound(ctx context.Context, r *round, lines []audit.Line) (tried int, err error) {
	blocks, err := s.blocks(r, lines)
	if err != nil {
		return 0, err
	}
	if !r.built {
		r.built, r.missing = true, slices.SortedFunc(maps.Keys(blocks), compareHomes)
	}
	failed := make([]failedWrite, len(r.missing))
	var writing errgroup.Group
	end, _ := s.Log.End()
	writing.SetLimit(max(minWriters, int((end-r.after)/linesPerWriter)))
	for i, home := range r.missing {
		if s.isStalled(home) {
			continue
		}
		tried += len(blocks[home])
		writing.Go(func() error {
			for _, b := range blocks[home] {
				if err := s.writeBlock(ctx, b); err != nil {
					failed[i] = failedWrite{b, err}
					break
				}
			}
			return nil
		})
	}
	_ = writing.Wait() // the errors are in failed
	for i, f := range failed {
		if f.err != nil {
			s.stalled[r.missing[i]] = f
		}
	}
	r.missing = slices.Clone(slices.DeleteFunc(r.missing, func(home homeID) bool { return !s.isStalled(home) }))
	return tried, nil
}

// anchorAndTrim periodically updates the anchor and trims expired segments.
func (s *Shipper) anchorAndTrim(ctx context.Context) error {
	now := time.Now()
	if number, _ := s.Log.End(); now.Sub(s.anchored) < anchorEvery || number == s.anchoredAt {
		return nil
	}
	if err := s.anchor(ctx); err != nil {
		return err
	}
	s.anchored = now
	s.anchoredAt, _ = s.Log.End()
	return s.Log.Trim(now.Add(-s.KeepLocal))
}

// blocks partitions entries by their patients' homes. Entries without a patient go to a home chosen by the log's
// name.
func (s *Shipper) blocks(r *round, lines []audit.Line) (map[homeID][]addressedBlock, error) {
	count := homeCount(s.Cluster, r.doublings)
	by := map[homeID][]audit.Line{}
	nobody := homeOf(s.Cluster, count, record.Subject("audit/"+s.Log.Name()))
	var people []record.Subject
	for _, line := range lines {
		people = line.AppendSubjects(people[:0])
		switch len(people) {
		case 0:
			by[nobody] = append(by[nobody], line)
		case 1: // nearly all
			home := homeOf(s.Cluster, count, people[0])
			by[home] = append(by[home], line)
		default:
			// Each home gets a copy of the entry with only its own patients.
			parts := map[homeID][]record.Subject{}
			for _, subject := range people {
				home := homeOf(s.Cluster, count, subject)
				parts[home] = append(parts[home], subject)
			}
			for home, held := range parts {
				part, err := line.WithSubjects(held)
				if err != nil {
					return nil, err
				}
				by[home] = append(by[home], part)
			}
		}
	}
	all := make(map[homeID][]addressedBlock, len(by))
	for home, lines := range by {
		if s.homes == nil {
			s.homes = map[homeID]record.Subject{}
		}
		if s.homes[home] == "" {
			s.homes[home] = home.subject(s.Cluster)
		}
		for _, block := range audit.Blocks(s.Log.Name(), r.after, r.through, lines) {
			all[home] = append(all[home], addressedBlock{block, home, s.homes[home]})
		}
	}
	return all, nil
}

// anchor syncs the log and records its end in the control group, so that truncation or replacement can be detected.
func (s *Shipper) anchor(ctx context.Context) error {
	number, link := s.Log.End()
	if err := s.Log.Sync(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, shipTimeout)
	defer cancel()
	a := Anchor{
		Log: s.Log.Name(), Key: hex.EncodeToString(s.Log.Key()), Number: number, Link: hex.EncodeToString(link[:]),
	}
	a.Shipped, _ = s.Log.ShippingProgress()
	if !s.recovering.Load() {
		a.CompleteTo = s.completeTo.Load()
	}
	key := anchorKey(a.Log)
	return backend.Update(ctx, s.Cluster, key.Subject, func(tx *txn.Tx) error {
		old, _, _ := anchors.Get(tx, key) // a corrupt anchor is replaced
		a.CompleteTo = max(a.CompleteTo, old.CompleteTo)
		anchors.Put(tx, key, a)
		return nil
	})
}
