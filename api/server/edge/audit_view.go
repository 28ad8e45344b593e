package edge

import (
	"context"
	"iter"
	"strings"

	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// auditedCluster adds every patient who is read or written to the request's audit entry, so that services cannot forget
// to. Searches, which read more patients than they return, and operations that read no records add their patients
// explicitly.
//
// If the subject is an ID rather than an NHS number, the patients whose records are found through its view are added.
type auditedCluster struct{ Cluster }

func auditSubject(ctx context.Context, subject record.Subject) {
	if !isPerson(subject) {
		return
	}
	if x, ok := ctx.Value(exchangeKey{}).(*Exchange); ok && !x.batched {
		x.addSubject(subject)
	}
}

// mayLeadToPatient reports whether a subject is not a patient but may lead to a patient's records. Subjects in the control group
// never do.
func mayLeadToPatient(subject record.Subject) bool {
	return !isPerson(subject) && !strings.HasPrefix(string(subject), record.ControlPrefix)
}

// View implements Cluster.
func (w auditedCluster) View(ctx context.Context, subject record.Subject, f base.Freshness) (View, error) {
	auditSubject(ctx, subject)
	view, err := w.Cluster.View(ctx, subject, f)
	if err == nil && mayLeadToPatient(subject) {
		view = auditedView{auditedReader{view, ctx}, view}
	}
	return view, err
}

// Update implements Cluster.
func (w auditedCluster) Update(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (Commit, error) {
	auditSubject(ctx, subject)
	rule = auditedRule(ctx, subject, rule)
	if a := authorOf(ctx); a != nil {
		return a.update(ctx, w.Cluster, subject, request, rule)
	}
	return w.Cluster.Update(ctx, subject, request, rule)
}

// UpdateAll implements Cluster.
func (w auditedCluster) UpdateAll(ctx context.Context, asks []Transaction) []TransactionResult {
	for i, ask := range asks {
		auditSubject(ctx, ask.Subject)
		asks[i].Rule = auditedRule(ctx, ask.Subject, ask.Rule)
	}
	if a := authorOf(ctx); a != nil {
		a.shareReceipts(w.Cluster, asks)
	}
	results := w.Cluster.UpdateAll(ctx, asks)
	for i := range results {
		results[i].TxnResult = withoutReceiptReplay(results[i].TxnResult)
	}
	return results
}

func auditedRule(ctx context.Context, subject record.Subject, rule func(record.Reader) (record.Mutation, error)) func(record.Reader) (record.Mutation, error) {
	if !mayLeadToPatient(subject) {
		return rule
	}
	return func(r record.Reader) (record.Mutation, error) { return rule(auditedReader{r, ctx}) }
}

// auditedView is a view whose reads are audited.
type auditedView struct {
	auditedReader
	backend.ViewInfo
}

// auditedReader audits the patients whose records it returns.
type auditedReader struct {
	record.Reader
	ctx context.Context // the request's context
}

// Era implements record.EraReader.
func (v auditedReader) Era() uint64 { return record.EraOf(v.Reader) }

// Get implements record.Reader.
func (v auditedReader) Get(key record.Key) (record.Record, bool, error) {
	rec, found, err := v.Reader.Get(key)
	if found {
		auditSubject(v.ctx, key.Subject)
	}
	return rec, found, err
}

// Scan implements record.Reader.
func (v auditedReader) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.noted(v.Reader.Scan(subject, table))
}

// ScanFrom implements record.Reader.
func (v auditedReader) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return v.noted(v.Reader.ScanFrom(subject, table, from))
}

// History implements record.Reader.
func (v auditedReader) History(key record.Key) iter.Seq2[record.Record, error] {
	return v.noted(v.Reader.History(key))
}

func (v auditedReader) noted(records iter.Seq2[record.Record, error]) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for rec, err := range records {
			if err == nil {
				auditSubject(v.ctx, rec.Key.Subject)
			}
			if !yield(rec, err) {
				return
			}
		}
	}
}

// rawCluster returns the cluster without auditing, for reads that do not belong in the request's audit entry.
func (e *Edge) rawCluster() Cluster {
	if w, ok := e.cluster.(auditedCluster); ok {
		return w.Cluster
	}
	return e.cluster
}
