package backend

import (
	"context"
	"encoding/json"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/versions"
	"vertebra/index"
	"vertebra/storage/record"
)

// Cluster is implemented by adapter.Node and by apitest.Cluster. It is safe for concurrent use, and returns the errors
// of package base or of the context.
type Cluster interface {
	Topology

	// View returns a consistent view of the subject's shard that is as fresh as asked for.
	View(ctx context.Context, subject record.Subject, f base.Freshness) (View, error)
	// Update runs rule in the subject's queue, applies its mutation, and returns when that is visible. The rule must be
	// pure, because it runs again after a conflict.
	//
	// If request has a stored outcome, Update returns that without running the rule. The rule stores an outcome by
	// setting Mutation.Request. An error from the rule is returned unchanged. Both an error and an empty mutation count
	// as a linearizable read.
	Update(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (Commit, error)
	// UpdateAll is a cheaper [Cluster.Update] for many transactions on different subjects. A rule may run in any goroutine.
	UpdateAll(ctx context.Context, txns []Transaction) []TransactionResult
	// Search returns the matches of the query, each checked at the visible index at which
	// [SearchResult.View] reads.
	Search(ctx context.Context, q *index.Query, f base.Freshness) (SearchResult, error)
	// ControlRecords linearizably reads all records of a table in the control group.
	ControlRecords(ctx context.Context, table record.Table) ([]record.Record, error)
	// Defer runs a short task that a response need not wait for; see cluster.Node.Defer.
	Defer(task func(context.Context))
	// MarkPauses and PausedSince find out whether a pause of the machine has made the look-ups of a request older than
	// they seem; see cluster.Node.MarkPauses.
	MarkPauses() base.PauseMark
	PausedSince(ctx context.Context, mark base.PauseMark) bool
	// Now returns the cluster's time, which records and timers use.
	Now() time.Time
	// Backfilled reports whether a backfill has finished in every shard.
	Backfilled(ctx context.Context, name string) (bool, error)

	// Snapshots returns the reader of cluster-wide snapshots. Only a test cluster returns nil.
	Snapshots() service.Snapshots
	// Outbox returns the operator's access to event delivery. Only a test cluster returns nil.
	Outbox() Outbox
	// Scheduler returns the scheduler of background work. A nil scheduler never waits.
	Scheduler() *background.Scheduler
}

// Topology describes a cluster's nodes and shards from local knowledge. No method waits for another node.
type Topology interface {
	// Supports reports whether every node supports a cluster version.
	Supports(version int) bool
	// IsCopy reports whether the node's files were copied, so that its cluster may be a test copy of a live one. EndCopy
	// declares that it is the live one.
	IsCopy() bool
	EndCopy(ctx context.Context) error
	// Members returns the nodes that have not been removed. The result is not nil.
	Members() []Member
	// RemoteRoundTrip returns the longest round trip to another data centre, or 0 if there is none.
	RemoteRoundTrip() time.Duration
	// Shard returns the shard that holds a subject.
	Shard(subject record.Subject) base.ShardID
	// FirstShard returns the shard that held a subject when the cluster was formed. No split or merge changes it.
	FirstShard(subject record.Subject) base.ShardID
	// ShardCounts returns the number of data shards when the cluster was formed, and their number now.
	ShardCounts() (first, now int)
	// SameShard reports whether two subjects are known to be in one shard that this node serves.
	SameShard(a, b record.Subject) bool
	// Leaders returns the slot ranges that are led in this data centre, in order, with their leaders.
	Leaders() []base.LeaderRange
}

// Outbox lets an operator inspect and repeat the delivery of events.
type Outbox interface {
	// DeadLetters returns up to limit deliveries that have failed permanently.
	DeadLetters(ctx context.Context, limit int) ([]jobapi.DeadLetter, error)
	// Resend moves a dead letter back into its target's queue.
	Resend(ctx context.Context, id string) error
	// Discard deletes a dead letter.
	Discard(ctx context.Context, id string) error
	// RecentEvents lists the newest events about a subject.
	RecentEvents(ctx context.Context, about record.Subject) ([]jobapi.RecentEvent, error)
	// Replay queues a target's deliveries of the events since a time again, and returns their number.
	Replay(ctx context.Context, to record.Subject, since time.Time) (int, error)
	// ReplayPart replays one page of events. It also returns the next cursor, or nil after the last page.
	ReplayPart(
		ctx context.Context, to record.Subject, since time.Time, after jobapi.EventID,
	) (int, *jobapi.EventID, error)
}

// View is one shard at one visible index. It is used by one goroutine and must
// be closed.
type View interface {
	record.Reader
	ViewInfo
}

// ViewInfo holds the methods of a view other than its reads.
type ViewInfo interface {
	// Covers reports whether the view also holds another subject, with the same freshness.
	Covers(record.Subject) bool
	// Position returns the log position of the view.
	Position() base.Position
	// Age bounds the view's staleness. It is 0 for a linearizable view.
	Age() time.Duration
	Close()
}

// The arguments and results of transactions.
type (
	// Transaction holds the arguments of [Cluster.Update].
	Transaction = base.BatchTxn
	// TransactionResult holds the results of [Cluster.Update].
	TransactionResult = base.BatchResult
	// Commit is the result of a successful transaction.
	Commit = base.TxnResult
)

// SearchResult is the result of a search.
type SearchResult struct {
	// Matches are in no particular order, and at most one for each Match.Subject.
	Matches []index.Match
	// TooMany reports that the query's limit was exceeded. Matches must not be used then.
	TooMany  bool
	Position base.Position
	Age      time.Duration
	// View reads a shard at the position at which it was searched, so that its records still match.
	View func(ctx context.Context, subject record.Subject) (View, error)
	// Remote reports that some matches are on other nodes, so that reading them takes a round trip.
	Remote bool
	// If set, Omitted is the error of the shards that were left out, as Query.AllowPartial permits.
	Omitted error
}

// WithView opens a view, calls rule with it, and closes it.
func WithView(ctx context.Context, c Cluster, subject record.Subject, f base.Freshness, rule func(View) error) error {
	view, err := c.View(ctx, subject, f)
	if err != nil {
		return err
	}
	defer view.Close()
	return rule(view)
}

// Read decodes a JSON record, and returns it with its version.
func Read[T any](r record.Reader, key record.Key) (value T, version uint64, found bool, err error) {
	rec, found, err := r.Get(key)
	if err == nil && found {
		err = json.Unmarshal(rec.Body, &value)
	}
	return value, rec.Version, found, err
}

// ReadStaleFirst decodes a JSON record from data that may be up to age old. It confirms a miss with a linearizable read,
// because the record may be new.
func ReadStaleFirst[T any](
	ctx context.Context, c Cluster, key record.Key, age time.Duration,
) (value T, found bool, err error) {
	read := func(v View) (err error) {
		value, _, found, err = Read[T](v, key)
		return err
	}
	err = WithView(ctx, c, key.Subject, base.Recent(age), read)
	if err == nil && !found {
		err = WithView(ctx, c, key.Subject, base.Freshness{}, read)
	}
	return value, found, err
}

// ViewFunc returns a people.ViewFunc with the given freshness.
func ViewFunc(c Cluster, f base.Freshness) people.ViewFunc {
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		return WithView(ctx, c, subject, f, func(v View) error { return look(v) })
	}
}

// Update runs a transaction on the server's own records. It does not run the services' OnMutation hooks.
func Update(ctx context.Context, c Cluster, subject record.Subject, fn txn.Func) error {
	_, err := c.Update(ctx, subject, record.RequestID{}, txn.Rule(subject, fn))
	return err
}

// UpdateProtected is like Update, for records of the given types, whose protections must outlive a restore.
func UpdateProtected(
	ctx context.Context, c Cluster, subject record.Subject, types service.ProtectedTables, fn txn.Func,
) error {
	now := c.Now()
	return Update(ctx, c, subject, func(tx *txn.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		if !c.Supports(versions.Release11) {
			return nil
		}
		return types.Note(tx, now)
	})
}
