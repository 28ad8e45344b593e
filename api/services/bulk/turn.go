package bulk

import (
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	// A turn ends after timeSlice or turnBytes of output, which limits the work lost when a node fails.
	timeSlice, turnBytes = 4 * time.Second, 256 << 20
	// listPageSize is the page size for a job that lists its patients.
	listPageSize = 64
	// maxFaults is the number of consecutive non-transient errors that fails a job.
	maxFaults = 10
	// cleanupBatch is the number of turns whose files one cleanup step removes.
	cleanupBatch = 32
)

// due is the task that runs a job's next turn, or cleans up an expired job.
func (s *server) due(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
	c, err := job.Read(r, jobStates, key)
	if err != nil {
		return nil, err
	}
	j := c.State
	if !j.Expires.IsZero() {
		return s.sweep(r, *c)
	}
	o, _, err := orders.Get(r, j.orderKey())
	return func(ctx context.Context) service.Timer {
		made, next, err := s.turn(ctx, j, o, now)
		if err != nil && !errors.Is(err, record.ErrMomentGone) && !s.isTransient(err) {
			s.env.Log.Error("export step failed; the job fails if this keeps happening", "job", j.ID, "error", err)
		}
		return func(tx *txn.Tx, _ record.Key, now time.Time) error {
			if err != nil {
				return recordFailure(tx, *c, err, s.isTransient(err), now)
			}
			return commitTurn(tx, *c, o, made, next, now)
		}
	}, err
}

// isTransient reports whether an error is transient, as after a node failure.
func (s *server) isTransient(err error) bool {
	return s.env.Cluster.IsRetryable(err) || s.env.Cluster.IsOutcomeUnknown(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// errLate means that the job has exceeded runTime.
var errLate = errors.New("bulk: the job has taken too long")

// turn continues the job from its cursor for a few seconds. It returns the segments that it stored and the new cursor.
func (s *server) turn(ctx context.Context, j jobState, o order, now time.Time) (made []segment, next record.Cursor, err error) {
	if now.Sub(j.Began) > runTime {
		return nil, next, errLate
	}
	x, err := s.newExporter(ctx, j, o)
	if err == nil {
		x.files, err = s.newWriter(j, o)
	}
	if err == nil && o.Evaluation != nil {
		err = s.env.Scheduler.Run(ctx, background.Export, func(ctx context.Context) (err error) {
			x.counter, err = newCounter(ctx, x)
			return err
		})
	}
	if err != nil {
		return nil, next, err
	}
	for _, warning := range o.Warnings {
		if j.Turns == 0 {
			x.warn("not-supported", warning)
		}
	}
	next = j.Cursor
	_, err = job.Run(ctx, timeSlice, func() (_ bool, err error) {
		err = s.env.Scheduler.Run(ctx, background.Export, func(ctx context.Context) (err error) {
			next, err = x.page(ctx, next)
			return err
		})
		if err == nil {
			err = errors.Join(x.invite(ctx, false), x.files.store(ctx, false), x.members.store(ctx, s.env, next, false), ctx.Err())
		}
		return next.Done() || x.files.bytes >= turnBytes, err
	})
	if err == nil && o.Evaluation != nil {
		err = s.env.Scheduler.Run(ctx, background.Export, x.counter.write)
	}
	if err == nil && next.Done() && o.Parquet {
		err = x.warnOfOmittedColumns(ctx)
	}
	if err == nil {
		err = errors.Join(x.invite(ctx, true), x.files.store(ctx, true), x.members.store(ctx, s.env, next, true))
	}
	for _, one := range x.files.segments {
		made = append(made, one.segment)
		if err == nil && one.List == outputList {
			s.written.Add(float64(one.Count))
		}
	}
	return made, next, err
}

// warn adds a warning to the manifest's outcome.
func (x *exporter) warn(issueType, text string) {
	issue := &fhir.Issue{Severity: "warning", Type: issueType, Diagnostics: text}
	x.files.add(outcomeList, "OperationOutcome", fhir.OutcomeJSON(issue))
}

// warnOfOmittedColumns runs in a job's last turn, because only then are all columns of a Parquet table known.
func (x *exporter) warnOfOmittedColumns(ctx context.Context) error {
	var segments []segment
	err := x.server.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) (err error) {
		segments, err = segmentsOf(r, x.job)
		return err
	})
	for _, open := range x.files.segments {
		segments = append(segments, open.segment)
	}
	for _, warning := range parquetWarnings(segments) {
		x.warn("incomplete", warning)
	}
	return err
}

// page visits the next few people.
func (x *exporter) page(ctx context.Context, from record.Cursor) (next record.Cursor, err error) {
	if x.People == nil {
		return x.server.env.Cluster.Snapshots().Walk(ctx, x.Moment, from, x.tables, func(subject record.Subject, r record.Reader) error {
			if err := background.Yield(ctx); err != nil {
				return err
			}
			if n, ok := fhir.ParseNumber(string(subject)); ok {
				return x.visit(ctx, r, n)
			}
			return nil
		})
	}
	at, done := slices.BinarySearchFunc(x.People, from, func(n fhir.Number, c record.Cursor) int { return compareCursors(cursorAfter(n), c) })
	if done {
		at++
	}
	next = record.Cursor{Slot: record.Slots}
	for _, n := range x.People[at:min(at+listPageSize, len(x.People))] {
		if err := x.at(ctx, record.Subject(n), func(r record.Reader) error { return x.visit(ctx, r, n) }); err != nil {
			return from, err
		}
		if err := background.Yield(ctx); err != nil {
			return from, err
		}
		next = cursorAfter(n)
	}
	return next, nil
}

// commitTurn records a turn's segments and advances the cursor. It ends the job after the last turn.
func commitTurn(tx *txn.Tx, c checkpoint, o order, made []segment, next record.Cursor, now time.Time) error {
	j := &c.State
	if o.Evaluation != nil {
		j.Tally, j.ReplacedTally = made, j.Tally
	} else {
		turnSegments.BlindPut(tx, j.turnKey(j.Turns), 1, made)
	}
	j.Turns, j.Faults, j.Cursor = j.Turns+1, 0, next
	if !next.Done() {
		return c.Put(tx, record.Due(now.Add(time.Microsecond)))
	}
	if o.Round == nil {
		exportRecordOf(*j, o).put(tx)
	}
	return endJob(tx, c, now.Add(keepTime))
}

// recordFailure schedules a retry of a failed turn, or fails the job.
func recordFailure(tx *txn.Tx, c checkpoint, err error, passes bool, now time.Time) error {
	j := &c.State
	if !passes {
		j.Faults++
	}
	switch {
	case errors.Is(err, errLate):
		j.Failure = "The job has taken more than six hours"
	case errors.Is(err, record.ErrMomentGone):
		j.Failure = "The state at the job's time is no longer kept: start it again"
	case errors.Is(err, errTooManyPractices):
		j.Failure = "The report would have more than 20,000 practices"
	case j.Faults >= maxFaults:
		j.Failure = "The job has failed; the log of the cluster says why, under the job's id"
	default:
		return c.Put(tx, record.Due(now.Add(time.Second)))
	}
	return endJob(tx, c, now.Add(keepTime))
}

// sweep removes some files of an expired or deleted job, and finally the job itself.
func (s *server) sweep(r record.Reader, c checkpoint) (service.Job, error) {
	j := &c.State
	var gone []record.Write
	segments := slices.Concat(j.Tally, j.ReplacedTally)
	if j.AuditDomain != "" {
		j.Turns = 0 // its turns have no records
	}
	for ; j.Turns > 0 && len(gone) < cleanupBatch; j.Turns-- {
		made, _, err := turnSegments.Get(r, j.turnKey(j.Turns-1))
		if err != nil {
			return nil, err
		}
		gone, segments = append(gone, record.Write{Key: j.turnKey(j.Turns - 1)}), append(segments, made...)
	}
	return func(ctx context.Context) service.Timer {
		// A piece that is missed here expires by its own timer.
		_ = service.Parallel(ctx, len(segments), 4, func(ctx context.Context, i int) error { return segments[i].remove(ctx, s.env) })
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			tx.BlindWrite(gone...)
			if j.Turns > 0 {
				return c.Put(tx, record.Due(now.Add(time.Microsecond)))
			}
			tx.BlindDelete(j.orderKey())
			tx.BlindDelete(key)
			return nil
		}
	}, nil
}

// segmentsOf returns the segments of all committed turns in order.
func segmentsOf(r record.Reader, j jobState) (all []segment, err error) {
	for rec, err := range r.ScanFrom(jobKey(j.ID).Subject, record.BulkNotes, j.turnKey(0).Rest) {
		var made []segment
		if err == nil {
			made, err = turnSegments.Value(rec)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, made...)
	}
	return all, nil
}
