package archive

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

const (
	// shipEvery is how long accesses stay with the node alone that answered them, when
	// nothing is in the way and they go to few shards.
	shipEvery = time.Second
	// shipPace is the rest that each block of a round earns. A block is an entry of its shard's log: without
	// the rest, reads of people all over a cluster of many shards would cost an entry each.
	shipPace = time.Second / 16
	// shipLines bounds the accesses of one round, about.
	shipLines = 20_000
	// shipParts is more than the parts of a shard's blocks in one round.
	shipParts = 1 << 12
	// shipAtOnce bounds the shards that are written to at a time.
	shipAtOnce = 4
	// shipPatience bounds one write.
	shipPatience = 5 * time.Second
	// anchorEvery is how often the cluster is told how far the log has come.
	anchorEvery = 10 * time.Second
)

// Shipper writes what a node's audit log has to the shards of the people concerned.
// Run does it, in one goroutine.
type Shipper struct {
	Cluster backend.Cluster
	Log     *audit.Log
	// Keep is how long blocks are kept in the shards, KeepLocal how long segments stay on
	// the node once they are in the shards.
	Keep, KeepLocal time.Duration
	Logger          *slog.Logger
	// Indexed reports whether all nodes heed audit.PeopleIndex, so that it may begin; nil is no.
	Indexed func() bool

	homes   map[cluster.ShardID]record.Subject
	read    uint64 // through which the log was read
	pending *shipment
	// rested is when the next round is due; blocksShipped counts those written since the last rest.
	rested        time.Time
	blocksShipped int
	// anchored is when the cluster was last told of the log, anchoredAt its end then.
	anchored   time.Time
	anchoredAt uint64
	failing    bool
	// retained is what Retain was last told, until Run has taken it over.
	retained atomic.Pointer[[2]time.Duration]
}

// Retain changes Keep, for the blocks that are written from now on, and KeepLocal, while Run runs.
func (s *Shipper) Retain(keep, keepLocal time.Duration) {
	s.retained.Store(&[2]time.Duration{keep, keepLocal})
}

// shipment is what one round writes: the blocks that are left to be written.
type shipment struct {
	through uint64
	// more: there was more than it could take, or it is one of an earlier life.
	more   bool
	blocks []homed
}

// homed is a block with the subject that it is kept under.
type homed struct {
	block audit.Block
	home  record.Subject
}

// Run ships until the context ends, and then what has waited for long.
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
			err = s.settle(ctx)
		}
		if err != nil && !s.failing && ctx.Err() == nil {
			s.Logger.Warn("the audit log is kept on this node alone until its shards can be written to", "error", err)
		}
		s.failing = err != nil
	}
}

// isDue reports whether the rest after the last round is over, or so much has come that the next one would
// not find it all in memory.
func (s *Shipper) isDue(now time.Time) bool {
	shipped, _ := s.Log.Unshipped()
	number, _ := s.Log.End()
	return !now.Before(s.rested) || number-min(number, shipped) >= shipLines
}

// ship makes rounds until nothing is left, and lays down when the next one is due.
func (s *Shipper) ship(ctx context.Context) error {
	began := time.Now()
	s.blocksShipped = 0
	for more := true; more && ctx.Err() == nil; {
		var err error
		if more, err = s.Round(ctx); err != nil {
			return err
		}
	}
	s.rested = began.Add(time.Duration(s.blocksShipped) * shipPace)
	return nil
}

// shipLast ships what a node that ends has kept back for the sake of the pace. What it has no time for is
// shipped when the node is started again, as is what came in the last second.
func (s *Shipper) shipLast(ctx context.Context) {
	if time.Until(s.rested) > shipEvery {
		ctx, cancel := context.WithTimeout(ctx, shipEvery)
		defer cancel()
		_ = s.ship(ctx) // it stays in the log
	}
}

// Round ships what there is, at most so much, and reports whether to go on at once. What
// it could not write is written in the next round, as the same blocks.
func (s *Shipper) Round(ctx context.Context) (more bool, err error) {
	if s.pending == nil {
		if s.pending, err = s.next(); err != nil || s.pending == nil {
			return false, err
		}
	}
	s.blocksShipped += len(s.pending.blocks)
	done := make([]bool, len(s.pending.blocks))
	var writing errgroup.Group
	writing.SetLimit(shipAtOnce)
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
	if err := s.Log.Shipped(s.pending.through); err != nil {
		return false, err
	}
	more, s.pending = s.pending.more, nil
	return more, s.settle(ctx)
}

// settle tells the cluster once in a while how far the log has come, and removes what it need not keep.
func (s *Shipper) settle(ctx context.Context) error {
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

// next makes the next shipment; nil when there is nothing to ship. What was under way when
// the node ended is made again as it was.
func (s *Shipper) next() (*shipment, error) {
	shipped, under := s.Log.Unshipped()
	s.read = max(s.read, shipped)
	var lines []audit.Line
	for s.read < under || under == 0 && len(lines) < shipLines {
		some, through, err := s.Log.Read(s.read)
		if err != nil {
			s.read = shipped // what was read of this shipment is read again
			return nil, err
		}
		if through == s.read {
			break
		}
		for under != 0 && len(some) > 0 && some[len(some)-1].Number > under {
			some = some[:len(some)-1]
		}
		if lines == nil {
			lines = some // all there is, mostly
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
	} else if err := s.Log.Shipping(through); err != nil {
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

// blocks divides accesses by the shards of the people concerned. What concerns nobody is
// kept where the log's own name leads.
func (s *Shipper) blocks(after, through uint64, lines []audit.Line) (all []homed, err error) {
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
			// Each shard gets the access with those of its people that the shard holds.
			parts := map[cluster.ShardID][]record.Subject{}
			for _, subject := range people {
				shard := backend.FirstShard(s.Cluster, subject)
				parts[shard] = append(parts[shard], subject)
			}
			for shard, held := range parts {
				part, err := line.About(held)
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
			all = append(all, homed{block, home})
		}
	}
	return all, nil
}

// writeBlock writes a block unless it is there: it may have been written by a round whose
// end this node does not know. What is there under its name may also be of before the log lost
// its end, or all of it, since numbers are given again then: the block gets another name.
func (s *Shipper) writeBlock(ctx context.Context, b homed) error {
	ctx, cancel := context.WithTimeout(ctx, shipPatience)
	defer cancel()
	for taken := true; taken; b.block.Part += shipParts {
		write, err := b.block.Write(b.home, s.Keep)
		if err != nil {
			return err
		}
		_, err = s.Cluster.Decide(ctx, b.home, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			old, found, err := v.Get(write.Key)
			taken = found && !b.block.IsIn(old.Body)
			if err != nil || found {
				return record.Mutation{}, err
			}
			m := record.Mutation{Subject: b.home, Reads: []record.Read{{Key: write.Key}}, Writes: []record.Write{write}}
			return m, s.heedIndex(v, &m)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// anchor tells the cluster how far the log has come, so that a log that is cut off, or
// made anew, is told from this one. What it says is on the disk.
func (s *Shipper) anchor(ctx context.Context) error {
	number, link := s.Log.End()
	if err := s.Log.Sync(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, shipPatience)
	defer cancel()
	body, err := json.Marshal(Anchor{s.Log.Name(), hex.EncodeToString(s.Log.Key()), number, hex.EncodeToString(link[:])})
	if err != nil {
		return err
	}
	key := anchorKey(s.Log.Name())
	_, err = s.Cluster.Decide(ctx, key.Subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
		old, _, err := v.Get(key)
		return record.Mutation{Subject: key.Subject, Reads: []record.Read{{Key: key, Version: old.Version}},
			Writes: []record.Write{{Key: key, Version: old.Version + 1, Body: body}}}, err
	})
	return err
}
