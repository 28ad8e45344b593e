package archive

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster"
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
	// shipParts exceeds the number of blocks that a round can write to one shard.
	shipParts = 1 << 12
	// shipConcurrency limits concurrent block writes.
	shipConcurrency = 4
	// shipTimeout is the timeout for one write.
	shipTimeout = 5 * time.Second
	// anchorEvery is the interval between updates of the log's anchor.
	anchorEvery = 10 * time.Second
)

// Shipper copies a node's audit entries to the patients' shards. Only Retain may be called concurrently with Run.
type Shipper struct {
	Cluster backend.Cluster
	Log     *audit.Log
	// Keep is the retention of blocks in the shards, and KeepLocal that of shipped segments on the node.
	Keep, KeepLocal time.Duration
	Logger          *slog.Logger
	// Indexed reports whether all nodes support audit.PeopleIndex. If it is nil, no index is created.
	Indexed func() bool

	homes   map[cluster.ShardID]record.Subject
	read    uint64 // last sequence number read
	pending *shipment
	// nextRound is when the next round is due. blocksShipped counts the blocks since the last pause.
	nextRound     time.Time
	blocksShipped int
	// anchored is the time of the last anchor update, and anchoredAt the end of the log at that time.
	anchored   time.Time
	anchoredAt uint64
	failing    bool
	// retained passes new values from Retain to Run.
	retained atomic.Pointer[[2]time.Duration]
}

// Retain updates Keep and KeepLocal while Run is running. Keep affects only new blocks.
func (s *Shipper) Retain(keep, keepLocal time.Duration) {
	s.retained.Store(&[2]time.Duration{keep, keepLocal})
}

// shipment holds the unwritten blocks of one round.
type shipment struct {
	through uint64
	// more is set if entries may remain, because the round was full or was resumed after a restart.
	more   bool
	blocks []addressedBlock
}

// addressedBlock is a block with the subject that it is kept under.
type addressedBlock struct {
	block audit.Block
	home  record.Subject
}

// Run ships entries until ctx is done, and then tries to ship any that pacing has delayed.
func (s *Shipper) Run(ctx context.Context) {
	tick := time.NewTicker(shipEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			s.shipLast(context.WithoutCancel(ctx))
			return
		}
		if now := s.retained.Swap(nil); now != nil {
			s.Keep, s.KeepLocal = now[0], now[1]
		}
		var err error
		if s.isDue(time.Now()) {
			err = s.ship(ctx)
		}
		if err == nil {
			err = s.anchorAndTrim(ctx)
		}
		if err != nil && !s.failing && ctx.Err() == nil {
			s.Logger.Warn("cannot ship audit entries to the shards; keeping them on this node and retrying", "error", err)
		}
		s.failing = err != nil
	}
}

// isDue reports whether the pause has ended, or the backlog is about to outgrow the log's cache.
func (s *Shipper) isDue(now time.Time) bool {
	shipped, _ := s.Log.ShippingProgress()
	number, _ := s.Log.End()
	return !now.Before(s.nextRound) || number-min(number, shipped) >= shipLines
}

// ship runs rounds until the backlog is empty, and schedules the next.
func (s *Shipper) ship(ctx context.Context) error {
	began := time.Now()
	s.blocksShipped = 0
	for more := true; more && ctx.Err() == nil; {
		var err error
		if more, err = s.Round(ctx); err != nil {
			return err
		}
	}
	s.nextRound = began.Add(time.Duration(s.blocksShipped) * shipPace)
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

// Round ships one batch and reports whether more may be waiting. After an error, the next call retries the same blocks.
func (s *Shipper) Round(ctx context.Context) (more bool, err error) {
	if s.pending == nil {
		if s.pending, err = s.next(); err != nil || s.pending == nil {
			return false, err
		}
	}
	s.blocksShipped += len(s.pending.blocks)
	done := make([]bool, len(s.pending.blocks))
	var writing errgroup.Group
	writing.SetLimit(shipConcurrency)
	for i, b := range s.pending.blocks {
		writing.Go(func() error {
			err := s.writeBlock(ctx, b)
			done[i] = err == nil
			return err
		})
	}
	err = writing.Wait()
	left := s.pending.blocks[:0]
	for i, b := range s.pending.blocks {
		if !done[i] {
			left = append(left, b)
		}
	}
	s.pending.blocks = left
	if err != nil {
		return false, err
	}
	if err := s.Log.MarkShipped(s.pending.through); err != nil {
		return false, err
	}
	more, s.pending = s.pending.more, nil
	return more, s.anchorAndTrim(ctx)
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

// next builds the next shipment, or returns nil if there are no entries. It rebuilds an interrupted round with the same
// range.
func (s *Shipper) next() (*shipment, error) {
	shipped, under := s.Log.ShippingProgress()
	s.read = max(s.read, shipped)
	var lines []audit.Line
	for s.read < under || under == 0 && len(lines) < shipLines {
		some, through, err := s.Log.Read(s.read)
		if err != nil {
			s.read = shipped // reread the whole shipment next time
			return nil, err
		}
		if through == s.read {
			break
		}
		for under != 0 && len(some) > 0 && some[len(some)-1].Number > under {
			some = some[:len(some)-1]
		}
		if lines == nil {
			lines = some // avoid a copy in the common case
		} else {
			lines = append(lines, some...)
		}
		s.read = through
	}
	if len(lines) == 0 && under == 0 {
		return nil, nil
	}
	through := s.read
	if under != 0 {
		through, s.read = under, under
	} else if err := s.Log.MarkShipping(through); err != nil {
		s.read = shipped
		return nil, err
	}
	more := under != 0 || len(lines) >= shipLines
	blocks, err := s.blocks(shipped, through, lines)
	if err != nil {
		s.read = shipped
		return nil, err
	}
	return &shipment{through, more, blocks}, nil
}

// blocks partitions entries by their patients' shards. Entries without a patient go to a shard chosen by the log's
// name.
func (s *Shipper) blocks(after, through uint64, lines []audit.Line) (all []addressedBlock, err error) {
	by := map[cluster.ShardID][]audit.Line{}
	nobody := backend.FirstShard(s.Cluster, record.Subject("audit/"+s.Log.Name()))
	var people []record.Subject
	for _, line := range lines {
		people = line.AppendSubjects(people[:0])
		switch len(people) {
		case 0:
			by[nobody] = append(by[nobody], line)
		case 1: // nearly all
			shard := backend.FirstShard(s.Cluster, people[0])
			by[shard] = append(by[shard], line)
		default:
			// Each shard gets a copy of the entry with only its own patients.
			parts := map[cluster.ShardID][]record.Subject{}
			for _, subject := range people {
				shard := backend.FirstShard(s.Cluster, subject)
				parts[shard] = append(parts[shard], subject)
			}
			for shard, held := range parts {
				part, err := line.WithSubjects(held)
				if err != nil {
					return nil, err
				}
				by[shard] = append(by[shard], part)
			}
		}
	}
	for shard, lines := range by {
		if s.homes == nil {
			s.homes = map[cluster.ShardID]record.Subject{}
		}
		if s.homes[shard] == "" {
			s.homes[shard] = homeOf(s.Cluster, shard)
		}
		home := s.homes[shard]
		for _, block := range audit.Blocks(s.Log.Name(), after, through, lines) {
			all = append(all, addressedBlock{block, home})
		}
	}
	return all, nil
}

// writeBlock stores a block unless an earlier attempt already did. The key may instead hold a different block, because
// a truncated or lost log reuses sequence numbers. It then tries another Part.
func (s *Shipper) writeBlock(ctx context.Context, b addressedBlock) error {
	ctx, cancel := context.WithTimeout(ctx, shipTimeout)
	defer cancel()
	for taken := true; taken; b.block.Part += shipParts {
		write, err := b.block.Write(b.home, s.Keep)
		if err != nil {
			return err
		}
		err = backend.Update(ctx, s.Cluster, b.home, func(tx *txn.Tx) error {
			old, found, err := tx.Get(write.Key)
			taken = found && !b.block.EqualsEncoded(old.Body)
			if err != nil || found {
				return err
			}
			return s.putBlock(tx, write)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// anchor syncs the log and records its end in the control group, so that truncation or replacement can be detected.
func (s *Shipper) anchor(ctx context.Context) error {
	number, link := s.Log.End()
	if err := s.Log.Sync(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, shipTimeout)
	defer cancel()
	body, err := json.Marshal(Anchor{s.Log.Name(), hex.EncodeToString(s.Log.Key()), number, hex.EncodeToString(link[:])})
	if err != nil {
		return err
	}
	key := anchorKey(s.Log.Name())
	return backend.Update(ctx, s.Cluster, key.Subject, func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: key, Body: body})
		return nil
	})
}
