package bulk

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	// A turn begins no further page after turnTime, or with turnBytes in its files. That much is done again when its node is lost.
	turnTime, turnBytes = 4 * time.Second, 256 << 20
	// listedAtOnce is a page of an order that names its people.
	listedAtOnce = 64
	// maxFaults is after how many turns in a row a job fails whose error does not pass by itself.
	maxFaults = 10
	// sweptAtOnce is how many turns' files one turn removes.
	sweptAtOnce = 32
)

// due is the task of a job's record.
func (s *server) due(r record.Reader, key record.Key, now time.Time) (service.OldJob, error) {
	var j job
	var o order
	version, err := read(r, key, &j)
	if j.version = version; err == nil && !j.Expires.IsZero() {
		return s.sweep(r, j)
	}
	if err == nil {
		_, err = read(r, j.orderKey(), &o)
	}
	return func(ctx context.Context) service.OldTimer {
		made, next, err := s.turn(ctx, j, o, now)
		if err != nil && !errors.Is(err, record.ErrMomentGone) && !s.passes(err) {
			s.env.Log.Error("a turn of an extract has failed", "job", j.ID, "error", err)
		}
		return func(r record.Reader, _ record.Key, now time.Time) (record.Mutation, error) {
			if err != nil {
				return j.failed(r, err, s.passes(err), now)
			}
			return j.advanced(r, o, made, next, now)
		}
	}, err
}

// passes reports whether an error is of the kind that a lost node causes.
func (s *server) passes(err error) bool {
	return s.env.Cluster.IsRetryable(err) || s.env.Cluster.IsOutcomeUnknown(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// errLate: the job has run for as long as it may.
var errLate = errors.New("bulk: the job has taken too long")

// turn continues the job from its cursor for a few seconds. It returns the segments that it stored and the new cursor.
func (s *server) turn(ctx context.Context, j job, o order, now time.Time) (made []segment, next record.Cursor, err error) {
	if now.Sub(j.Began) > runTime {
		return nil, next, errLate
	}
	x, err := s.newExtraction(ctx, j, o)
	if err == nil {
		x.files, err = newWriter(s.env, j, o)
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
	for began := time.Now(); err == nil && !next.Ended() && time.Since(began) < turnTime && x.files.bytes < turnBytes; {
		if next, err = x.page(ctx, next); err != nil {
			break
		}
		err = errors.Join(x.invite(ctx, false), x.files.store(ctx, false), x.members.store(ctx, s.env, next, false), ctx.Err())
	}
	if err == nil && next.Ended() && o.Parquet {
		err = x.warnOfOmittedColumns(ctx)
	}
	if err == nil {
		err = errors.Join(x.invite(ctx, true), x.files.store(ctx, true), x.members.store(ctx, s.env, next, true))
	}
	for _, one := range x.files.segments {
		if made = append(made, one.segment); err == nil && one.List == outputList {
			s.written.Add(float64(one.Count))
		}
	}
	return made, next, err
}

// warn adds a warning to the manifest's outcome.
func (x *extraction) warn(issueType, text string) {
	issue := &fhir.Issue{Severity: "warning", Type: issueType, Diagnostics: text}
	x.files.add(outcomeList, "OperationOutcome", fhir.OutcomeJSON(issue))
}

// warnOfOmittedColumns runs in a job's last turn, because only then are all columns of a Parquet table known.
func (x *extraction) warnOfOmittedColumns(ctx context.Context) error {
	var segments []segment
	err := x.env.Store.View(ctx, record.ControlPrefix, func(r record.Reader) (err error) {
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
func (x *extraction) page(ctx context.Context, from record.Cursor) (next record.Cursor, err error) {
	worker := x.env.Scheduler.Worker(background.Export)
	if x.People == nil {
		return x.env.Cluster.Snapshots().Walk(ctx, x.Moment, from, x.tables, func(subject record.Subject, r record.Reader) error {
			if err := worker.Pace(ctx); err != nil {
				return err
			}
			if n, ok := fhir.ParseNumber(string(subject)); ok {
				return x.visit(ctx, r, n)
			}
			return nil
		})
	}
	at, done := slices.BinarySearchFunc(x.People, from, func(n fhir.Number, c record.Cursor) int { return compareCursors(behind(n), c) })
	if done {
		at++
	}
	next = record.Cursor{Slot: record.Slots}
	for _, n := range x.People[at:min(at+listedAtOnce, len(x.People))] {
		if err := x.at(ctx, record.Subject(n), func(r record.Reader) error { return x.visit(ctx, r, n) }); err != nil {
			return from, err
		}
		if err := worker.Pace(ctx); err != nil {
			return from, err
		}
		next = behind(n)
	}
	return next, nil
}

// advanced is the mutation that makes a turn count.
func (j job) advanced(r record.Reader, o order, made []segment, next record.Cursor, now time.Time) (record.Mutation, error) {
	writes := []record.Write{{Key: j.turnKey(j.Turns), Version: 1, Body: encoded(made)}}
	j.Turns, j.Faults, j.Cursor = j.Turns+1, 0, next
	if !next.Ended() {
		return j.saved(now.Add(time.Microsecond), writes...), nil
	}
	if o.Round == nil {
		writes = append(writes, extractOf(j, o).written())
	}
	return j.ended(r, now.Add(keepTime), writes...)
}

// failed is the mutation after a turn that did not come to its end: it is taken again, or the job fails.
func (j job) failed(r record.Reader, err error, passes bool, now time.Time) (record.Mutation, error) {
	if !passes {
		j.Faults++
	}
	switch {
	case errors.Is(err, errLate):
		j.Failure = "The job has taken more than six hours"
	case errors.Is(err, record.ErrMomentGone):
		j.Failure = "The state at the job's time is no longer kept: start it again"
	case j.Faults >= maxFaults:
		j.Failure = "The job has failed; the log of the cluster says why, under the job's id"
	default:
		return j.saved(now.Add(time.Second)), nil
	}
	return j.ended(r, now.Add(keepTime))
}

// sweep is the task of a job that has expired or was deleted. It removes the files of some turns, and with the last the job.
func (s *server) sweep(r record.Reader, j job) (service.OldJob, error) {
	var gone []record.Write
	var segments []segment
	for ; j.Turns > 0 && len(gone) < sweptAtOnce; j.Turns-- {
		var made []segment
		if _, err := read(r, j.turnKey(j.Turns-1), &made); err != nil {
			return nil, err
		}
		gone, segments = append(gone, record.Write{Key: j.turnKey(j.Turns - 1)}), append(segments, made...)
	}
	return func(ctx context.Context) service.OldTimer {
		// A piece that stays is removed by its own timer.
		_ = service.Parallel(ctx, len(segments), 4, func(ctx context.Context, i int) error { return segments[i].remove(ctx, s.env) })
		return func(_ record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			if j.Turns > 0 {
				return j.saved(now.Add(time.Microsecond), slices.Clone(gone)...), nil
			}
			return record.Mutation{Subject: key.Subject, Writes: append(slices.Clone(gone), record.Write{Key: j.orderKey()}, record.Write{Key: key})}, nil
		}
	}, nil
}

// segmentsOf returns what all turns of a job have made, in their order.
func segmentsOf(r record.Reader, j job) (all []segment, err error) {
	for rec, err := range r.ScanFrom(jobKey(j.ID).Subject, record.BulkNotes, j.turnKey(0).Rest) {
		var made []segment
		if err == nil && json.Unmarshal(rec.Body, &made) != nil {
			err = ErrCorrupt
		}
		if err != nil {
			return nil, err
		}
		all = append(all, made...)
	}
	return all, nil
}
