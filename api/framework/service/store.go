package service

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// Store reads and writes records. It is linearizable unless a method says otherwise, and safe for concurrent use.
// If ctx belongs to a request, the patients that are viewed or updated are added to its audit entry.
type Store interface {
	// View calls fn with a view of the subject's shard. The records are valid until fn returns.
	View(ctx context.Context, subject record.Subject, fn func(record.Reader) error) error
	// Within returns a variant of View whose data may be up to age old. An age of 0 is linearizable. It is for
	// control data and background work: a request reads patients through Call.View, or through View to decide a write.
	Within(age time.Duration) people.ViewFunc
	// Permissions is like Within, for the records of a caller's rights. A pause of the machine counts towards an age of
	// up to two seconds, even if the node cannot notice it.
	Permissions(age time.Duration) people.ViewFunc
	// Since returns a variant of View whose data is at least as new as the open view r, for the subject of that view.
	// Other subjects may be of any age, so it suits only records that never change.
	Since(r record.Reader) people.ViewFunc

	// Update runs a transaction on the subject's shard, and returns when its writes are visible.
	Update(ctx context.Context, subject record.Subject, fn txn.Func) error
	// UpdateOnce is like Update, but if the request has a stored outcome (see txn.Tx.SetOutcome), it returns that and
	// changes nothing.
	UpdateOnce(ctx context.Context, subject record.Subject, request record.RequestID, fn txn.Func) (*record.Outcome, error)
	// UpdateMany runs transactions on different subjects in any order, at a fraction of the cost of Update. After an
	// error, any of them may have been applied.
	UpdateMany(ctx context.Context, updates []Update) error
	// RunProcedure runs the steps of p, which receives their errors. It fails only if ctx ends between two steps; the
	// next request for the same ID then cleans up.
	RunProcedure(ctx context.Context, p alias.Procedure) error

	// Search runs a query on all shards. It fails if the query has too many candidates.
	Search(ctx context.Context, q *index.Query) (SearchResult, error)
	// SearchWithin searches data that may be up to age old. It reports too many candidates as SearchResult.TooMany.
	SearchWithin(ctx context.Context, age time.Duration, q *index.Query) (SearchResult, error)
}

// Update is one transaction of Store.UpdateMany.
type Update struct {
	Subject record.Subject
	Func    txn.Func
}

// UpdateFunc is the type of Store.Update.
type UpdateFunc = func(ctx context.Context, subject record.Subject, fn txn.Func) error

// SearchResult is the result of a query.
type SearchResult struct {
	// Matches are unordered, with at most one for each Match.Subject.
	Matches []index.Match
	// TooMany reports that the query's limit was exceeded. Matches is then an arbitrary subset, possibly empty.
	TooMany bool
	// View reads a shard at the position at which it was searched, so that its records still match.
	View people.ViewFunc
	// Remote reports that some matches are on other nodes, so that reading them takes a round trip.
	Remote bool
	// If set, Omitted is the error of the shards that were left out, as Query.AllowPartial permits.
	Omitted error
	// Age bounds the staleness of the shards that were searched. It is 0 for a linearizable search.
	Age time.Duration
}

// RejectInvalidated returns rejection if the NHS number, or the one that it was merged into, has been invalidated.
// Services accept no new records for such a number, because a search by the patient's correct number would miss them.
func RejectInvalidated(ctx context.Context, store Store, n fhir.Number, rejection error) error {
	holder, err := store.Within(0).Survivor(ctx, n)
	switch {
	case errors.Is(err, people.ErrCircle): // the callers that follow merges report it
		return nil
	case err == nil && holder.Invalidated:
		return rejection
	}
	return err
}
