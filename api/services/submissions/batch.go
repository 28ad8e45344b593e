package submissions

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
)

const (
	// A batch ends on reaching batchLines or batchBytes. Each name to search for counts as nameCost extra lines. A
	// repeated batch must have the same lines, so changing these requires a new cluster version.
	batchLines, batchBytes, nameCost = 1024, 1 << 20, 1
	// readers is the number of concurrent reads, to hide the latency of remote shards.
	readers = 16
	// transactionBytes limits the input of one transaction, allowing for rewritten references to double its size.
	// stepBytes estimates the keys and preconditions of one line.
	transactionBytes, stepBytes = 192 << 10, 512
)

// readBatch parses the next lines, and reports whether the file has ended with them.
func readBatch(ctx context.Context, w *background.Worker, f *file, organisation string) (lines []*line, ended bool, err error) {
	for cost, from := 0, f.at.Offset; cost < batchLines && f.at.Offset-from < batchBytes; {
		if err := w.Pace(ctx); err != nil {
			return nil, false, err
		}
		text, tooLong, err := f.next()
		switch {
		case err == io.EOF:
			return lines, true, nil
		case err != nil:
			return nil, false, err
		case len(text) == 0 && !tooLong:
			continue
		}
		l, why := &line{number: f.at.Line, text: bytes.Clone(text)}, longLine
		if !tooLong {
			why = l.parse(organisation)
		}
		if why != 0 {
			l.verdict = lineResult{outcome: rejected, reason: why}
		}
		lines, cost = append(lines, l), cost+1+nameCost*len(l.details.Names)
	}
	return lines, false, nil
}

// storeBatch stores the lines and sets their results, and returns when the writes are visible. Matching reads data up
// to age old. With job.ErrSuperseded, it returns the newer stamp that it found.
func (s *server) storeBatch(ctx context.Context, lines []*line, stamp uint64, from sender, age time.Duration) (ahead uint64, err error) {
	predecessors, err := s.predecessors(ctx, from.organisation)
	if err != nil {
		return 0, err
	}
	err = s.inStripes(ctx, len(lines), func(ctx context.Context, i int) error {
		l := lines[i]
		if l.id != "" && !l.deletes {
			if err := s.match(ctx, l, age); err != nil {
				return err
			}
		}
		return s.inherit(ctx, l, predecessors, age)
	})
	if err != nil {
		return 0, err
	}
	now := s.env.Now()
	claims, byID := make([]*claim, 0, len(lines)), make(map[string]*claim, len(lines))
	for _, l := range lines {
		c := byID[l.id]
		switch {
		case l.id == "":
			continue
		case c == nil:
			c = new(claim)
			byID[l.id], claims = c, append(claims, c)
		}
		c.lines = append(c.lines, l)
	}
	var updates updateBatch
	for _, c := range claims {
		last := c.lines[len(c.lines)-1]
		updates.add(last.owner.Subject, len(last.text), func(tx *txn.Tx) error { return c.decide(tx, stamp, from, now) })
	}
	if err := s.env.Store.UpdateMany(ctx, updates.updates); err != nil {
		for _, c := range claims {
			ahead = max(ahead, c.stamp)
		}
		return ahead, err
	}
	for _, c := range claims {
		for i, l := range c.lines {
			l.verdict = c.verdicts[i]
		}
	}
	return 0, s.settle(ctx, claims, from)
}

// find matches the subject of a line.
func (s *server) find(ctx context.Context, l *line, age time.Duration) (matching.Result, error) {
	matcher := matching.Matcher{Store: s.env.Store, Index: s.index, Age: age}
	switch {
	case !l.byNumber:
		return matcher.Match(ctx, l.details)
	case len(l.details.Names) > 0 || l.details.Gender != "":
		return matcher.MatchNumber(ctx, l.details)
	}
	return holder(ctx, s.env.Store.Within(age), l.details.Number)
}

// match finds the patient of a line, or marks the line as unmatched.
func (s *server) match(ctx context.Context, l *line, age time.Duration) error {
	result, err := s.find(ctx, l, age)
	if err != nil {
		return err
	}
	if result.Outcome == matching.Matched {
		l.verdict = lineResult{step: result.Step}
		matcher := matching.Matcher{Store: s.env.Store, Index: s.index, Age: age}
		if l.person, err = matcher.NumberFor(ctx, l.details, result); err != nil {
			return err
		}
	} else {
		l.verdict = lineResult{outcome: unmatched, reason: unmatchedReason(l.details, result)}
	}
	return s.rejectIfOptedOut(ctx, l, age)
}

// holder matches a subject that is an NHS number alone, which counts as the cross-check.
func holder(ctx context.Context, in people.ViewFunc, n fhir.Number) (matching.Result, error) {
	h, err := in.Survivor(ctx, n)
	if errors.Is(err, people.ErrCircle) || err == nil && (!h.Known || h.Invalidated) {
		return matching.Result{Outcome: matching.None}, nil
	}
	return matching.Result{Outcome: matching.Matched, Step: matching.CrossCheck, Person: matching.Candidate{Number: h.Number}}, err
}

// settle writes the audit entry, and then updates the patients' records to match the owners.
func (s *server) settle(ctx context.Context, claims []*claim, from sender) error {
	var removals, stores []placement
	for _, c := range claims {
		removals, stores = c.placements(removals, stores)
	}
	// Filter out placements that change nothing, because a follower cannot batch empty transactions.
	all, now, stale := slices.Concat(removals, stores), s.env.Now(), s.env.Store.Within(time.Second)
	err := s.inStripes(ctx, len(all), func(ctx context.Context, i int) error {
		p := &all[i]
		if p.needed {
			return nil
		}
		return stale(ctx, record.Subject(p.person), func(r record.Reader) error {
			tx := txn.Begin(r, record.Subject(p.person))
			m, err := tx.End(p.add(tx, from.organisation, now))
			p.needed = !m.IsZero()
			return err
		})
	})
	if err != nil {
		return err
	}
	var touched []record.Subject
	for _, p := range all {
		if p.needed {
			touched = append(touched, record.Subject(p.person))
		}
	}
	if ctx, err = s.env.Server.AuditWrite(ctx, "Submit", from.caller(), touched); err != nil {
		return err
	}
	for _, placements := range [...][]placement{all[:len(removals)], all[len(removals):]} {
		var changes updateBatch
		for i := range placements {
			if p := &placements[i]; p.needed {
				changes.add(record.Subject(p.person), p.bytes(), func(tx *txn.Tx) error { return p.add(tx, from.organisation, now) })
			}
		}
		if err := s.env.Store.UpdateMany(ctx, changes.updates); err != nil {
			return err
		}
	}
	return nil
}

// updateBatch groups steps into one transaction per subject, or several if they are large.
type updateBatch struct {
	updates []service.Update
	open    map[record.Subject]*updateGroup
}

type updateGroup struct {
	steps []txn.Func
	bytes int
}

// add adds a step that writes about the given number of bytes.
func (all *updateBatch) add(subject record.Subject, bytes int, step txn.Func) {
	d := all.open[subject]
	if d == nil || d.bytes > transactionBytes {
		d = new(updateGroup)
		if all.open == nil {
			all.open = map[record.Subject]*updateGroup{}
		}
		all.open[subject] = d
		all.updates = append(all.updates, service.Update{Subject: subject, Func: func(tx *txn.Tx) (err error) {
			for i := 0; i < len(d.steps) && err == nil; i++ {
				err = d.steps[i](tx)
			}
			return err
		}})
	}
	d.steps, d.bytes = append(d.steps, step), d.bytes+bytes+stepBytes
}

// inStripes is like service.Parallel, but reuses goroutines, because a read costs less than growing a new stack.
func (s *server) inStripes(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	return service.Parallel(ctx, min(n, readers), readers, func(ctx context.Context, first int) error {
		return s.env.Scheduler.Run(ctx, background.Submission, func(ctx context.Context) (err error) {
			for i := first; i < n && err == nil; i += readers {
				err = cmp.Or(do(ctx, i), background.Yield(ctx))
			}
			return err
		})
	})
}
