package edge

import (
	"context"
	"iter"
	"strings"

	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// watchedCluster notes on the call whose records it looks at: all that is read and changed passes here, so that no
// operation has to say so. Two do all the same: a search, which reads more people than it answers with, and what works
// with numbers alone and reads nobody (pseudonyms).
//
// A person's records are reached by the NHS number, which is the subject of the view then, or by an id that leads to
// the person. The view of an id notes the people whose records are found in it.
type watchedCluster struct{ Cluster }

func note(ctx context.Context, subject record.Subject) {
	if !isPerson(subject) {
		return
	}
	if x, ok := ctx.Value(exchangeKey{}).(*Exchange); ok && !x.batched {
		x.about(subject)
	}
}

// leadsOn reports whether a person's records may be found by way of a subject that is no person. Those of the control
// group never lead to one.
func leadsOn(subject record.Subject) bool {
	return !isPerson(subject) && !strings.HasPrefix(string(subject), record.ControlPrefix)
}

// View implements Cluster.
func (w watchedCluster) View(ctx context.Context, subject record.Subject, f cluster.Freshness) (View, error) {
	note(ctx, subject)
	view, err := w.Cluster.View(ctx, subject, f)
	if err == nil && leadsOn(subject) {
		view = watchedView{watchedReader{view, ctx}, view}
	}
	return view, err
}

// Decide implements Cluster.
func (w watchedCluster) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (Decided, error) {
	note(ctx, subject)
	return w.Cluster.Decide(ctx, subject, request, watchedRule(ctx, subject, rule))
}

// DecideAll implements Cluster.
func (w watchedCluster) DecideAll(ctx context.Context, asks []Ask) []Answer {
	for i, ask := range asks {
		note(ctx, ask.Subject)
		asks[i].Rule = watchedRule(ctx, ask.Subject, ask.Rule)
	}
	return w.Cluster.DecideAll(ctx, asks)
}

func watchedRule(ctx context.Context, subject record.Subject, rule func(record.Reader) (record.Mutation, error)) func(record.Reader) (record.Mutation, error) {
	if !leadsOn(subject) {
		return rule
	}
	return func(r record.Reader) (record.Mutation, error) { return rule(watchedReader{r, ctx}) }
}

// watchedView is a view of what an id leads to.
type watchedView struct {
	watchedReader
	backend.Opened
}

// watchedReader notes the people whose records are found.
type watchedReader struct {
	record.Reader
	ctx context.Context // the call's
}

// Get implements record.Reader.
func (v watchedReader) Get(key record.Key) (record.Record, bool, error) {
	rec, found, err := v.Reader.Get(key)
	if found {
		note(v.ctx, key.Subject)
	}
	return rec, found, err
}

// Scan implements record.Reader.
func (v watchedReader) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.noted(v.Reader.Scan(subject, table))
}

// ScanFrom implements record.Reader.
func (v watchedReader) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return v.noted(v.Reader.ScanFrom(subject, table, from))
}

// History implements record.Reader.
func (v watchedReader) History(key record.Key) iter.Seq2[record.Record, error] {
	return v.noted(v.Reader.History(key))
}

func (v watchedReader) noted(records iter.Seq2[record.Record, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for rec, err := range records {
			if err == nil {
				note(v.ctx, rec.Key.Subject)
			}
			if !yield(rec, err) {
				return
			}
		}
	}
}

// Unwatched is the cluster itself.
func (w watchedCluster) Unwatched() Cluster { return w.Cluster }

// unwatched is the cluster itself, for what Cluster has not.
func (e *Edge) unwatched() Cluster {
	if w, ok := e.cluster.(watchedCluster); ok {
		return w.Cluster
	}
	return e.cluster
}
