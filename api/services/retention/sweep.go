package retention

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	// settleTime is how long a pass waits after an erasure. Deliveries that were matched before it have arrived or been
	// queued by then, and a queued one is withheld, so none can move to a table that the pass has left behind.
	settleTime = 10 * time.Second
	// pageRecords is the number of records after which a page ends, even within a subject.
	pageRecords = 1024
)

// sweep is the progress of the job that removes the traces of erased people. A pass visits every record of every table
// that has a service.Trace, and serves all erasures that were registered before it began.
type sweep struct {
	// The erasures up to the log index Done have been swept, and the current pass is for those up to UpTo.
	Done uint64 `json:"done,omitempty"`
	UpTo uint64 `json:"upTo,omitempty"`
	// Tables lists what the pass has yet to visit. It is empty between passes.
	Tables []record.Table `json:"tables,omitempty"`
	At     position       `json:"at,omitzero"`
}

// position is a place in a table.
type position struct {
	Cursor record.Cursor `json:"cursor"`
	// If Subject is set, it follows Cursor, and its records before Rest have been visited.
	Subject []byte `json:"subject,omitempty"`
	Rest    []byte `json:"rest,omitempty"`
}

var sweeps = txn.Table[sweep]{ID: record.Retention}

// traces returns the declared traces, the urgent ones first.
func (s *server) traces() []service.Trace {
	var urgent, others []service.Trace
	for _, kind := range s.Records.With(nil, recordTypes()...) {
		for _, t := range kind.Retention.Traces {
			if t.Urgent {
				urgent = append(urgent, t)
			} else {
				others = append(others, t)
			}
		}
	}
	return append(urgent, others...)
}

// sweepTask prepares a turn of the sweep, and begins a pass if none is in progress.
func (s *server) sweepTask(r record.Reader, now time.Time) (service.Job, error) {
	progress, version, err := sweeps.Get(r, record.ErasureSweepKey())
	if err != nil {
		return nil, err
	}
	head, _, err := r.Get(registerHead())
	if err != nil {
		return nil, err
	}
	if len(progress.Tables) == 0 {
		if wait := time.UnixMicro(head.Time).Add(settleTime).Sub(now); wait > 0 {
			return func(context.Context) service.Timer { return saveTurn(sweeps, version, progress, wait) }, nil
		}
		progress.UpTo = head.Index
		for _, t := range s.traces() {
			progress.Tables = append(progress.Tables, t.Table)
		}
	}
	erased := map[string]bool{}
	register, err := record.ReadErasures(r)
	if err != nil {
		return nil, err
	}
	for _, e := range register {
		for _, subject := range e.Subjects {
			erased[subject] = erased[subject] || e.Index > progress.Done
		}
	}
	newest := head.Index
	return func(ctx context.Context) service.Timer {
		if err := s.sweepTurn(ctx, &progress, func(n string) bool { return erased[n] }); err != nil {
			return retry(err)
		}
		if len(progress.Tables) == 0 {
			progress.Done = progress.UpTo
		}
		if progress.Done >= newest {
			return saveTurn(sweeps, version, progress, 0)
		}
		return saveTurn(sweeps, version, progress, nextTurn)
	}, nil
}

// sweepTurn advances a pass for up to turnTime.
func (s *server) sweepTurn(ctx context.Context, progress *sweep, erased func(string) bool) error {
	moment, err := s.env.Cluster.Snapshots().Moment(ctx)
	if err != nil {
		return err
	}
	traces := s.traces()
	_, err = job.Run(ctx, turnTime, func() (done bool, err error) {
		if len(progress.Tables) == 0 {
			return true, nil
		}
		at := slices.IndexFunc(traces, func(t service.Trace) bool { return t.Table == progress.Tables[0] })
		if at < 0 || progress.At.Cursor.Done() {
			progress.Tables, progress.At = progress.Tables[1:], position{}
			return false, nil
		}
		p := page{trace: traces[at], erased: erased, now: s.env.Now(), at: progress.At}
		if err := p.sweep(ctx, s.env, moment); err != nil {
			return false, err
		}
		progress.At = p.at
		return false, background.Yield(ctx)
	})
	return err
}

// page is one step of a pass.
type page struct {
	trace  service.Trace
	erased func(string) bool
	now    time.Time
	at     position
	// visited counts the records that the page has read, and found lists those that the trace would change.
	visited int
	found   []record.Key
}

var errPageFull = errors.New("retention: the page is full")

// sweep finds the page's traces in a snapshot, and then removes them from the records as they are now.
func (p *page) sweep(ctx context.Context, env *service.Env, moment record.Moment) error {
	next, err := env.Cluster.Snapshots().Walk(ctx, moment, p.at.Cursor, []record.Table{p.trace.Table}, p.visit)
	switch {
	case err == nil:
		p.at = position{Cursor: next}
	case !errors.Is(err, errPageFull):
		return err
	}
	for _, key := range p.found {
		err := env.Store.Update(ctx, key.Subject, func(tx *txn.Tx) error {
			rec, found, err := tx.Get(key)
			if err != nil || !found {
				return err
			}
			rec.Key = key
			err = p.trace.Erase(tx, rec, p.erased, p.now)
			if !tx.Pending().IsZero() && key.Table <= record.LastTable {
				tx.Purge(record.Purge{Scope: record.PurgeRecord, Table: key.Table, Rest: key.Rest})
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// visit tries the trace on a subject's records. It skips a patient, whose records are their own.
func (p *page) visit(subject record.Subject, r record.Reader) error {
	from := ""
	if string(p.at.Subject) == string(subject) {
		from = string(p.at.Rest)
	}
	if _, isPatient := fhir.ParseNumber(string(subject)); !isPatient {
		for rec, err := range r.ScanFrom(subject, p.trace.Table, from) {
			if err != nil {
				return err
			}
			if p.visited++; p.visited > pageRecords {
				p.at.Subject, p.at.Rest = []byte(subject), []byte(rec.Key.Rest)
				return errPageFull
			}
			change, err := txn.Run(r, subject, func(tx *txn.Tx) error { return p.trace.Erase(tx, rec, p.erased, p.now) })
			if err != nil {
				return err
			}
			if !change.IsZero() {
				key := record.Key{Subject: subject, Table: p.trace.Table, Rest: strings.Clone(rec.Key.Rest)}
				p.found = append(p.found, key)
			}
		}
	}
	p.at.Cursor = record.CursorAfter(subject)
	return nil
}
