package edge

import (
	"context"
	"iter"
	"strings"

	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// watchedCluster adds every patient who is read or written to the request's audit entry, so that services cannot forget
// to. Searches, which read more patients than they return, and operations that read no records add their patients
// explicitly.
//
// If the subject is an ID rather than an NHS number, the patients whose records are found through its view are added.
type watchedCluster struct{ Cluster }

func note(ctx context.Context, subject record.Subject) {
	if !isPerson(subject) {
		return
	}
	if x, ok := ctx.Value(exchangeKey{}).(*Exchange); ok && !x.batched {
		x.about(subject)
	}
}

// leadsOn reports whether a subject is not a patient but may lead to a patient's records. Subjects in the control group
// never do.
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

// watchedView is a view whose reads are audited.
type watchedView struct {
	watchedReader
	backend.Opened
}

// watchedReader audits the patients whose records it returns.
type watchedReader struct {
	record.Reader
	ctx context.Context // the request's context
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

// Unwatched returns the underlying cluster.
func (w watchedCluster) Unwatched() Cluster { return w.Cluster }

// unwatched returns the underlying cluster, which may have methods beyond those of Cluster.
func (e *Edge) unwatched() Cluster {
	if w, ok := e.cluster.(watchedCluster); ok {
		return w.Cluster
	}
	return e.cluster
}
