package backend

import (
	"context"
	"encoding/json"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/cluster"
	"vertebra/index"
	"vertebra/storage/record"
)

// Cluster is what is needed of the cluster. It is safe for concurrent use; its errors are those of package cluster, which the
// edge's error table lists, and the context's.
type Cluster interface {
	// View returns a consistent view of the subject's shard that is as fresh as asked for.
	View(ctx context.Context, subject record.Subject, f cluster.Freshness) (View, error)
	// Decide runs the rule under the subject's queue at its leader and makes the mutation
	// that it returns; it answers when the mutation is visible. A rule may be run again
	// when what it read has changed meanwhile: it must be pure.
	//
	// When request is not zero and its outcome is known, the rule is not run and Decided
	// has the outcome. The outcome of this decision is remembered under Mutation.Request,
	// which the rule sets. An error of the rule is returned as it is, and is a
	// linearizable read; so is a mutation without writes, which is not proposed.
	Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (Decided, error)
	// DecideAll is Decide for decisions that arrived together, on different subjects. It costs
	// less than a call of Decide for each, and a rule may run in any goroutine.
	DecideAll(ctx context.Context, asks []Ask) []Answer
	// Search returns the matches of the query, each checked at the visible index at which
	// Found.View reads.
	Search(ctx context.Context, q *index.Query, f cluster.Freshness) (Found, error)
	// ControlRecords returns all records of a table of the control group, linearizably. It is for what operators register.
	ControlRecords(ctx context.Context, table record.Table) ([]record.Record, error)
	// Shard tells which shard holds a subject.
	Shard(subject record.Subject) cluster.ShardID
	// Leaders tells which people are led in this data centre, and where, in the order of their slots.
	Leaders() []cluster.Led
	// Now is the cluster's clock: what all times in records and all timers come from.
	Now() time.Time
}

// View is one shard at one visible index. It is used by one goroutine and must
// be closed.
type View interface {
	record.Reader
	Opened
}

// Opened is what is known of a view beside its records.
type Opened interface {
	// Covers reports whether the view is as fresh for another subject of its shard as for the
	// one that it was opened for, and has it at hand.
	Covers(record.Subject) bool
	// Position is the place that the view shows.
	Position() cluster.Position
	// Age is how old the view may be at most, from the start of the request whose answer
	// proved it; 0 when it is linearizable.
	Age() time.Duration
	Close()
}

// What a Cluster is asked to decide, and what became of it.
type (
	// Ask is a decision that is wanted: what Decide is given.
	Ask = cluster.Ask
	// Answer is what Decide returns.
	Answer = cluster.Answer
	// Decided is how a decision ended.
	Decided = cluster.Decided
)

// Found is what a search found.
type Found struct {
	// Matches are in no particular order, and at most one for each Match.Of.
	Matches []index.Match
	// TooMany: there are more matches than the query's limit; Matches is then not to be used.
	TooMany  bool
	Position cluster.Position
	Age      time.Duration
	// View reads at the visible index at which the matches of that subject's shard were
	// checked, so that no record is answered that would not have matched.
	View func(ctx context.Context, subject record.Subject) (View, error)
	// Away: some of the matches were found on other nodes, and to read them is a round trip.
	Away bool
}

// Look gives a rule one view.
func Look(ctx context.Context, c Cluster, subject record.Subject, f cluster.Freshness, rule func(View) error) error {
	view, err := c.View(ctx, subject, f)
	if err != nil {
		return err
	}
	defer view.Close()
	return rule(view)
}

// Read reads a record that is JSON, with its version.
func Read[T any](r record.Reader, key record.Key) (value T, version uint64, found bool, err error) {
	rec, found, err := r.Get(key)
	if err == nil && found {
		err = json.Unmarshal(rec.Body, &value)
	}
	return value, rec.Version, found, err
}

// People finds whose numbers are, on views as fresh as f says.
func People(c Cluster, f cluster.Freshness) people.ViewFunc {
	return func(ctx context.Context, subject record.Subject, look func(record.Reader) error) error {
		return Look(ctx, c, subject, f, func(v View) error { return look(v) })
	}
}

// FirstShard returns the shard that had a subject when the cluster was formed: unlike Cluster.Shard, no split changes it.
func FirstShard(c Cluster, subject record.Subject) cluster.ShardID {
	if w, ok := c.(interface{ Unwatched() Cluster }); ok {
		c = w.Unwatched()
	}
	if node, ok := c.(interface {
		FirstShard(record.Subject) cluster.ShardID
	}); ok {
		return node.FirstShard(subject)
	}
	return c.Shard(subject)
}

// HasOlder reports whether a node of the cluster does not know yet what a cluster version brought.
func HasOlder(c Cluster, version int) bool {
	if w, ok := c.(interface{ Unwatched() Cluster }); ok {
		c = w.Unwatched()
	}
	node, ok := c.(interface{ Writes(version int) bool })
	return ok && !node.Writes(version)
}

// Update runs a transaction on the server's own records. It does not run the services' OnMutation hooks.
func Update(ctx context.Context, c Cluster, subject record.Subject, fn txn.Func) error {
	_, err := c.Decide(ctx, subject, record.RequestID{}, txn.Rule(subject, fn))
	return err
}
