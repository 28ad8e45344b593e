package archive

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/index"
	"vertebra/storage/record"
)

// Timers drive the indexing: each home's audit.PeopleIndex record is due when its next step is.

const (
	// indexEvery is how often a home's new blocks are indexed.
	indexEvery = 10 * time.Minute
	// indexStartDelay delays the first step of an index or a chain.
	indexStartDelay = 10 * time.Second
	// usualDelay exceeds the usual age of a block when it is written.
	usualDelay = time.Minute
	// clockSkew is how far beyond the present a query searches.
	clockSkew = time.Hour
)

// errIndexChanged means that another writer updated the index during a step.
var errIndexChanged = errors.New("archive: the audit log's index was changed meanwhile")

// Indexer builds the audit indexes of a node's shards. It runs one step at a time, with pauses, to limit CPU and memory
// use.
type Indexer struct {
	Cluster backend.Cluster
	Log     *slog.Logger
	// If set, Speedup shortens the pauses, and no block waits for others to fill a run.
	Speedup Speedup

	mu sync.Mutex // held during a step
}

// Due is the jobapi.TimerTask of record.AuditIndexes.
func (x *Indexer) Due(_ record.Reader, key record.Key, _ time.Time) (jobapi.Job, error) {
	if !x.mu.TryLock() {
		return nil, jobapi.ErrLater
	}
	return func(ctx context.Context) jobapi.TimerFunc {
		defer x.mu.Unlock()
		sizes := audit.DefaultStepSizes
		if x.Speedup > 1 {
			sizes.MinBlocks = 1
		}
		step, err := IndexStep(ctx, x.Cluster, key.Subject, sizes, x.Log)
		switch {
		case err != nil:
		case step.More:
			step.Delay = time.Millisecond
		default:
			step.Delay = x.Speedup.shorten(step.Delay)
		}
		return func(v record.Reader, _ record.Key, now time.Time) (record.Mutation, error) {
			if err != nil {
				return record.Mutation{}, err
			}
			return step.Finish(v, now)
		}
	}, nil
}

// PendingStep is an indexing step whose runs are stored, but whose index record is not yet updated.
type PendingStep struct {
	home  record.Subject
	was   uint64 // the record's version
	fence uint64 // the version of the record at fenceKey
	index audit.PeopleIndex
	// More reports whether further work is ready. Delay is the delay before the next step.
	More  bool
	Delay time.Duration
}

// fenceKey returns the key of an empty record whose version counts the writes to a home's runs. It sorts before them.
//
// A deposed leader's step may overlap the new leader's. Both number their run alike, and each would delete the other's
// as unfinished. The index record cannot keep them apart, because it changes only when a step ends.
func fenceKey(home record.Subject) record.Key {
	return record.Key{Subject: home, Table: record.AuditIndexes, Rest: "-fence"}
}

// IndexStep runs one step of a home's index. Commit it with Finish.
func IndexStep(ctx context.Context, over backend.Cluster, home record.Subject, sizes audit.StepSizes, log *slog.Logger) (*PendingStep, error) {
	view, err := over.View(ctx, home, base.Freshness{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	rec, found, err := view.Get(audit.IndexKey(home))
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, errIndexChanged
	}
	fence, _, err := view.Get(fenceKey(home))
	if err != nil {
		return nil, err
	}
	s := &PendingStep{home: home, was: rec.Version, fence: fence.Version, Delay: indexEvery}
	if s.index, err = audit.DecodePeopleIndex(rec); err != nil {
		return nil, err
	}
	s.index.Chained = true
	find := finder(ctx, over, home, new(audit.Query).BlockSearch)
	sealed := func(from, to int64) (found bool, err error) {
		err = backend.WithView(ctx, over, home, base.Freshness{}, func(v backend.View) error {
			for each, err := range volumesWithin(v, home, from, to) {
				if found = err == nil && each.manifest[0].First <= to; found || err != nil {
					return err
				}
			}
			return nil
		})
		return found, err
	}
	var damaged int
	s.More, damaged, err = s.index.Step(view, home, over.Now(), sizes, find, sealed, func(writes []record.Write) error {
		writes = append(writes, record.Write{Key: fenceKey(home), Version: s.fence + 1})
		_, err := over.Update(ctx, home, record.RequestID{}, func(v record.Reader) (record.Mutation, error) { return s.write(v, writes) })
		s.fence++ // a step ends at its first error
		return err
	})
	if damaged > 0 {
		log.Error("skipped corrupt audit blocks while indexing; queries will not return their entries", "blocks", damaged)
	}
	return s, err
}

// finder returns the audit.Finder that runs a kind of search in a home's shard.
func finder(ctx context.Context, over backend.Cluster, home record.Subject,
	search func(from, to time.Time, limit int) *index.Query) audit.Finder {
	return func(from, to time.Time, limit int) ([]audit.FoundBlock, bool, error) {
		q := search(from, to, limit)
		q.Slots = audit.SlotOf(home)
		found, err := over.Search(ctx, q, base.Freshness{})
		if errors.Is(err, base.ErrTooBroad) {
			return nil, false, nil
		}
		if err != nil {
			return nil, false, err
		}
		blocks, err := foundBlocks(found)
		return blocks, !found.TooMany, err
	}
}

// write returns a mutation that applies only if no other step has changed the index record or the runs.
func (s *PendingStep) write(v record.Reader, writes []record.Write) (record.Mutation, error) {
	reads := []record.Read{{Key: audit.IndexKey(s.home), Version: s.was}, {Key: fenceKey(s.home), Version: s.fence}}
	for _, read := range reads {
		now, _, err := v.Get(read.Key)
		if err != nil {
			return record.Mutation{}, err
		}
		if now.Version != read.Version {
			return record.Mutation{}, errIndexChanged
		}
	}
	return record.Mutation{Subject: s.home, Reads: reads, Writes: writes}, nil
}

// Finish returns the mutation that commits the step and schedules the next. It also starts the home's chain.
func (s *PendingStep) Finish(v record.Reader, now time.Time) (record.Mutation, error) {
	write, err := s.index.Write(s.home, s.was+1, now.Add(s.Delay))
	if err != nil {
		return record.Mutation{}, err
	}
	m, err := s.write(v, []record.Write{write})
	if err != nil {
		return m, err
	}
	timers, err := txn.Run(v, s.home, func(tx *txn.Tx) error { return startTimers(tx, now) })
	m.Writes = append(m.Writes, timers.Writes...) // the index record's version guards them
	return m, err
}

// putBlock writes a block so that its home's index cannot miss it. It creates the index if there is none.
func (s *Shipper) putBlock(tx *txn.Tx, b *addressedBlock, block record.Write) error {
	indexed, found, err := tx.Get(audit.IndexKey(tx.Subject()))
	if err != nil {
		return err
	}
	end := b.block.End()
	block.Attributes = s.Log.ClusterKeys().SignBlock(block.Key, block.Body, end.Add(s.Keep))
	writes := []record.Write{block}
	switch {
	case found:
		writes, err = audit.PrepareBlockWrite(block, indexed)
	case b.home.count > 0: // an added home has an index from its first block on
		now := s.Cluster.Now()
		fresh := audit.NewCompleteIndex(now.Add(-usualDelay))
		var write record.Write
		if write, err = fresh.Write(tx.Subject(), 1, now.Add(s.Speedup.shorten(indexEvery))); err == nil {
			writes, err = audit.PrepareBlockWrite(block, record.Record{Attributes: write.Attributes})
			writes = append(writes, write)
		}
	default:
		now := s.Cluster.Now()
		fresh := audit.NewPeopleIndex(now)
		var write record.Write
		write, err = fresh.Write(tx.Subject(), 1, now.Add(indexStartDelay))
		writes = append(writes, write)
	}
	tx.BlindWrite(writes...)
	return err
}

// indexResult is the result of an index look-up.
type indexResult struct {
	// unused is set if the home has neither an index nor a block, and so need not be searched.
	unused bool
	// blocks lists the candidate blocks, oldest first.
	blocks []audit.FoundBlock
	// through is the time up to which blocks is complete, or zero if the index cannot be used.
	through time.Time
	// If set, late is the one second at which all late blocks have postings. Otherwise they may be at any time after
	// through.
	late time.Time
	// latest is the latest time at which a block can have postings. It allows for clock skew, and for an index that
	// advanced before the clock was set back.
	latest time.Time
}

// indexedBlocks looks q up in a home's index. The parameter own limits the blocks that have only the patient's own
// accesses, keeping the newest.
func (a *Archive) indexedBlocks(
	ctx context.Context, home record.Subject, q *audit.Query, own int,
) (of indexResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	view, err := a.Cluster.View(ctx, home, base.Freshness{})
	if err != nil {
		return of, err
	}
	defer view.Close()
	rec, found, err := view.Get(audit.IndexKey(home))
	if err != nil {
		return of, err
	}
	if !found {
		for _, err := range view.Scan(home, record.AuditBlocks) {
			return of, err
		}
		return indexResult{unused: true}, nil
	}
	index, err := audit.DecodePeopleIndex(rec)
	if err != nil || index.Through == 0 {
		return of, err
	}
	places, listed, err := index.Find(view, home, q)
	if err != nil || !listed {
		return of, err
	}
	for i := len(places) - 1; i >= 0; i-- {
		if places[i].Own {
			if own--; own < 0 {
				continue
			}
		}
		key := record.Key{Subject: home, Table: record.AuditBlocks, Rest: places[i].Rest()}
		of.blocks = append(of.blocks, audit.FoundBlock{Key: key, Time: places[i].Time})
	}
	slices.Reverse(of.blocks)
	of.through = time.Unix(index.Through, 0)
	of.latest = time.Unix(max(a.Cluster.Now().Add(clockSkew).Unix(), index.Closed+1), 0)
	if index.Filling {
		of.late = time.Unix(index.Closed+1, 0)
	}
	return of, nil
}
