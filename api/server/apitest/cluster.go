package apitest

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
	"vertebra/storage/record/recordtest"
)

// Cluster is an in-memory backend.Cluster. It is safe for concurrent use. The zero value is an empty cluster.
type Cluster struct {
	// Copied is the result of IsCopy.
	Copied atomic.Bool
	// Time is what Now returns.
	Time time.Time
	// The local replica is Stale old and lacks the last Behind mutations. Requests that it cannot serve go to the
	// leader, or fail with base.ErrUnavailable if Leaderless is set.
	Stale      time.Duration
	Behind     uint64
	Leaderless bool
	// Mark is what MarkPauses returns, and Paused what PausedSince returns for a mark that is watched.
	Mark   base.PauseMark
	Paused bool
	// If set, Version is the cluster version. The default is the newest.
	Version int
	// If set, Before is called with the name of each method, and can make it fail.
	Before func(ctx context.Context, name string) error
	// If set, Edit changes each mutation before it is applied, for example into what an earlier release stored.
	Edit func(*record.Mutation)
	// If set, Applied is called after each mutation. Update returns its error, although the mutation was applied.
	Applied func(m record.Mutation) error
	// If set, Deferred receives the tasks of Defer, which otherwise run before it returns.
	Deferred func(task func(context.Context))

	mu    sync.Mutex
	shelf *recordtest.FakeShard // created on first use
}

var _ backend.Cluster = (*Cluster)(nil)

func (c *Cluster) before(ctx context.Context, name string) error {
	if c.Before != nil {
		return c.Before(ctx, name)
	}
	return nil
}

// lock locks and returns the shard.
func (c *Cluster) lock() (s *recordtest.FakeShard, unlock func()) {
	c.mu.Lock()
	if c.shelf == nil {
		c.shelf = recordtest.New()
	}
	return c.shelf, c.mu.Unlock
}

// Defer implements backend.Cluster.
func (c *Cluster) Defer(task func(context.Context)) {
	if c.Deferred != nil {
		c.Deferred(task)
		return
	}
	task(context.Background())
}

// Now implements backend.Cluster.
func (c *Cluster) Now() time.Time { return c.Time }

// MarkPauses implements backend.Cluster.
func (c *Cluster) MarkPauses() base.PauseMark { return c.Mark }

// PausedSince implements backend.Cluster.
func (c *Cluster) PausedSince(_ context.Context, mark base.PauseMark) bool {
	return mark.Suspected || mark.Watched && c.Paused
}

// Shard implements backend.Cluster.
func (c *Cluster) Shard(record.Subject) base.ShardID { return 1 }

// FirstShard implements backend.Cluster.
func (c *Cluster) FirstShard(subject record.Subject) base.ShardID { return c.Shard(subject) }

// ShardCounts implements backend.Cluster.
func (c *Cluster) ShardCounts() (first, now int) { return 1, 1 }

// SameShard implements backend.Cluster. It reports false, so that callers take the path that works across shards.
func (c *Cluster) SameShard(_, _ record.Subject) bool { return false }

// IsCopy implements backend.Topology.
func (c *Cluster) IsCopy() bool { return c.Copied.Load() }

// EndCopy implements backend.Topology.
func (c *Cluster) EndCopy(context.Context) error {
	c.Copied.Store(false)
	return nil
}

// Supports implements backend.Cluster.
func (c *Cluster) Supports(version int) bool { return c.Version == 0 || version <= c.Version }

// Members implements backend.Cluster. The cluster has no nodes.
func (c *Cluster) Members() []backend.Member { return []backend.Member{} }

// RemoteRoundTrip implements backend.Cluster.
func (c *Cluster) RemoteRoundTrip() time.Duration { return 0 }

// Backfilled implements backend.Cluster. The cluster has no records from earlier releases.
func (c *Cluster) Backfilled(context.Context, string) (bool, error) { return true, nil }

// Snapshots implements backend.Cluster. Tests of snapshots need a node.
func (c *Cluster) Snapshots() service.Snapshots { return nil }

// Outbox implements backend.Cluster. The cluster delivers no events.
func (c *Cluster) Outbox() backend.Outbox { return nil }

// Scheduler implements backend.Cluster. Background work is not paced.
func (c *Cluster) Scheduler() *background.Scheduler { return nil }

// Leaders implements backend.Cluster.
func (c *Cluster) Leaders() []base.LeaderRange { return nil }

// View implements backend.Cluster. Under a [prefetch.Hint], the view fails to read any other subject, as a node's view does
// while that subject has a pending write.
func (c *Cluster) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	if err := c.before(ctx, "View"); err != nil {
		return nil, err
	}
	shelf, unlock := c.lock()
	defer unlock()
	at, age, err := c.choose(shelf, f)
	if err != nil {
		return nil, err
	}
	v := &view{c, at, age}
	if prefetch.From(ctx) != nil {
		return &hintedView{view: v, subject: subject}, nil
	}
	return v, nil
}

// ControlRecords implements backend.Cluster.
func (c *Cluster) ControlRecords(ctx context.Context, table record.Table) (all []record.Record, err error) {
	if err := c.before(ctx, "ControlRecords"); err != nil {
		return nil, err
	}
	shelf, unlock := c.lock()
	defer unlock()
	for key, r := range shelf.Records {
		if key.Table == table && key.Slot() == record.ControlSlot {
			all = append(all, r)
		}
	}
	return all, nil
}

// choose returns the index and age of a read with the given freshness.
func (c *Cluster) choose(shelf *recordtest.FakeShard, f base.Freshness) (at uint64, age time.Duration, err error) {
	at = shelf.Index - min(c.Behind, shelf.Index)
	reached := f.Position.Of(1).Index <= at+1
	switch {
	case reached && f.Level == base.Bounded && c.Stale <= f.MaxAge:
		return at, c.Stale, nil
	case reached && f.Level == base.Positioned, c.Leaderless && f.UnlessLeaderless:
		return at, base.AgeUnknown, nil
	case c.Leaderless:
		return 0, 0, &base.RetryError{Err: base.ErrUnavailable, After: time.Second}
	case f.Position.Of(1).Index > shelf.Index+1:
		return 0, 0, base.ErrBadPosition
	}
	return shelf.Index, 0, nil
}

// Update implements backend.Cluster.
func (c *Cluster) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (backend.Commit, error) {
	if err := c.before(ctx, "Decide"); err != nil {
		return backend.Commit{}, err
	}
	shelf, unlock := c.lock()
	at, _, err := c.choose(shelf, base.Freshness{})
	outcome, known := shelf.Outcomes[recordtest.Request{Slot: subject.Slot(), ID: request}]
	unlock()
	switch {
	case err != nil:
		return backend.Commit{}, err
	case known:
		return backend.Commit{Position: position(at), Replay: &outcome}, nil
	}
	for repeats := 0; ; {
		m, err := rule(&view{c, at, 0})
		if err != nil || m.IsZero() {
			return backend.Commit{Position: position(at)}, err
		}
		if c.Edit != nil {
			c.Edit(&m)
		}
		at, err = c.apply(m)
		switch {
		case errors.Is(err, recordtest.ErrCondition):
			continue
		case err == nil && c.Applied != nil:
			err = c.Applied(m)
		}
		if errors.Is(err, base.ErrOutcomeUnknown) && m.Repeatable && repeats < 3 { // a node tries more often
			repeats++
			shelf, unlock := c.lock()
			at = shelf.Index // a node repeats it on a current view
			unlock()
			continue
		}
		return backend.Commit{Position: position(at)}, err
	}
}

// apply applies a mutation and returns the shard's new index.
func (c *Cluster) apply(m record.Mutation) (index uint64, err error) {
	shelf, unlock := c.lock()
	defer unlock()
	m.Time = c.Time.UnixMicro()
	err = shelf.Apply(m)
	return shelf.Index, err
}

// UpdateAll implements backend.Cluster.
func (c *Cluster) UpdateAll(ctx context.Context, asks []backend.Transaction) []backend.TransactionResult {
	results := make([]backend.TransactionResult, len(asks))
	for i, ask := range asks {
		results[i].TxnResult, results[i].Err = c.Update(ctx, ask.Subject, ask.Request, ask.Rule)
	}
	return results
}

// Search implements backend.Cluster by scanning the newest documents, regardless of freshness.
func (c *Cluster) Search(ctx context.Context, q *index.Query, f base.Freshness) (backend.SearchResult, error) {
	if err := c.before(ctx, "Search"); err != nil {
		return backend.SearchResult{}, err
	}
	shelf, unlock := c.lock()
	defer unlock()
	at, age, err := c.choose(shelf, f)
	if err != nil {
		return backend.SearchResult{}, err
	}
	found := backend.SearchResult{Position: position(at), Age: age}
	var totals index.Totals
	for key, document := range shelf.Documents {
		if uint8(key.Table) != q.Profile.Number || !q.Matches(document) { // a profile has the number of its table
			continue
		}
		switch match, ok := q.Check(document); {
		case !ok:
		case q.Tally == nil:
			found.Matches = append(found.Matches, match)
		case q.Tally.Owners == nil:
			q.Tally.Add(&totals, match.Subject, index.TreatAsUsual)
		default:
			own := shelf.Records[record.Key{Subject: key.Subject, Table: record.Table(q.Tally.Owners.Table)}]
			q.Tally.Add(&totals, match.Subject, q.Tally.Owners.Treat(own.Attributes))
		}
	}
	if q.Tally != nil {
		found.Matches = totals.Matches("")
	}
	slices.SortFunc(found.Matches, func(a, b index.Match) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(b.Score, a.Score))
	})
	// Like a node, it returns only the best match of each subject.
	found.Matches = slices.CompactFunc(found.Matches, func(a, b index.Match) bool { return a.Subject == b.Subject })
	found.TooMany = len(found.Matches) > q.Limit
	found.View = func(ctx context.Context, _ record.Subject) (backend.View, error) {
		if err := c.before(ctx, "ViewFound"); err != nil {
			return nil, err
		}
		return &view{c, at, age}, nil
	}
	return found, nil
}

// Writes returns the number of applied mutations.
func (c *Cluster) Writes() uint64 {
	shelf, unlock := c.lock()
	defer unlock()
	return shelf.Index
}

func position(index uint64) base.Position {
	return base.Position{}.With(base.LogPosition{Shard: 1, Index: index + 1})
}

// view is the shard at one index.
type view struct {
	cluster *Cluster
	at      uint64
	age     time.Duration
}

// Get implements backend.View.
func (v *view) Get(key record.Key) (record.Record, bool, error) {
	shelf, unlock := v.cluster.lock()
	defer unlock()
	return shelf.At(v.at).Get(key)
}

// Scan implements backend.View.
func (v *view) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.ScanFrom(subject, table, "")
}

// ScanFrom implements backend.View.
func (v *view) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	shelf, unlock := v.cluster.lock()
	defer unlock()
	return shelf.At(v.at).ScanFrom(subject, table, from)
}

// History implements backend.View.
func (v *view) History(key record.Key) iter.Seq2[record.Record, error] {
	shelf, unlock := v.cluster.lock()
	defer unlock()
	return shelf.At(v.at).History(key)
}

// Covers implements backend.View.
func (v *view) Covers(record.Subject) bool { return true }

// Position implements backend.View.
func (v *view) Position() base.Position { return position(v.at) }

// Age implements backend.View.
func (v *view) Age() time.Duration { return v.age }

// Close implements backend.View.
func (v *view) Close() {}
