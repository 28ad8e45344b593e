package archive

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"vertebra/api/server/audit"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// A patient's query has a time budget. It scans the newest blocks first, and links to the remainder if time runs out.
// That normally happens only while the shard's index is being built.

const (
	// patientQueryBudget is the approximate time budget of a query.
	patientQueryBudget = 300 * time.Millisecond
	// firstSpan is the longest range to try after a search was too broad. The range quadruples after a search faster
	// than quickSearch, or after four successes.
	firstSpan, quickSearch = 24 * time.Hour, 10 * time.Millisecond
	// longestSpan exceeds any retention period.
	longestSpan = 50 * 365 * 24 * time.Hour
)

// newestWalk scans a patient's candidate blocks in one home, newest first.
type newestWalk struct {
	reader   *reader
	home     record.Subject
	question audit.Query
	now      time.Time // cluster time
	until    time.Time
	stepped  bool // the walk has progressed past the query's upper bound
	yield    func(*audit.Record) bool
	// If set, pageEnd is the time before which the caller of a paged walk wants no entry.
	pageEnd time.Time
}

// Newest implements audit.Archive.
func (a *Archive) Newest(ctx context.Context, q audit.Query, numbers []record.Subject, yield func(*audit.Record) bool) (since time.Time, err error) {
	r, until := &reader{Archive: a}, time.Now().Add(patientQueryBudget)
	for _, n := range numbers {
		q.Person = n
		homes, err := a.homesOf(ctx, n)
		if err != nil {
			return since, err
		}
		for _, home := range slices.Backward(homes) {
			w := newestWalk{reader: r, home: home, question: q, now: a.Cluster.Now(), until: until, yield: yield}
			left, err := w.run(ctx)
			switch {
			case errors.Is(err, errEnough):
				return since, nil
			case errors.Is(err, base.ErrTooBroad):
				return since, errTooBroad()
			case err != nil:
				return since, err
			}
			if w.pageEnd.After(left) {
				left = w.pageEnd
			}
			if left.After(since) { // limit the other homes and numbers to the same range
				since, q.From = left, left
			}
		}
	}
	return since, nil
}

// visit yields the matching entries of some blocks, newest first. A burst of accesses can put many pages into one block,
// so the entries beyond the end of a page are not decoded.
func (w *newestWalk) visit(ctx context.Context, found []audit.FoundBlock) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	blocks, err := w.reader.readBlocks(ctx, found)
	if err != nil {
		return err
	}
	for _, block := range blocks {
		for _, line := range slices.Backward(block.Lines) {
			if line.Time < w.pageEnd.UnixMicro() {
				continue
			}
			r, matches, err := w.question.Match(block.Log, line)
			switch {
			case err != nil:
				return err
			case !matches || w.yield(&r):
			case !w.question.Paged:
				return errEnough
			case line.Time > w.pageEnd.UnixMicro():
				w.pageEnd = time.UnixMicro(line.Time - 1)
			}
		}
	}
	return nil
}

func (w *newestWalk) run(ctx context.Context) (since time.Time, err error) {
	from, to := w.question.BlockTimeRange()
	to = earlier(to, w.now.Add(clockSkew))
	own := audit.MaxResults + 1
	if w.question.Paged {
		own = math.MaxInt
	}
	indexed, err := w.reader.indexedBlocks(ctx, w.home, &w.question, own)
	if err != nil || indexed.unused {
		return since, err
	}
	known := blockSet{}
	indexed.blocks = known.addNew(indexed.blocks)
	if !indexed.through.IsZero() {
		if behind := indexed.through.Add(time.Second); from.Before(behind) {
			from = behind
		}
		switch {
		case indexed.late.IsZero(): // a late block may have postings at any later time
			to = indexed.latest
		case to.Before(indexed.late):
			if since, err = w.search(ctx, indexed.late, indexed.late, known); err != nil || !since.IsZero() {
				return since, err
			}
		}
	}
	if since, err = w.search(ctx, from, to, known); err != nil || !since.IsZero() {
		return since, err
	}
	return w.read(ctx, indexed.blocks)
}

// search reads the blocks that end in [from, to], except those in known, and adds them to it.
func (w *newestWalk) search(ctx context.Context, from, to time.Time, known blockSet) (since time.Time, err error) {
	to = to.Truncate(time.Second)
	for span, fits := longestSpan, 0; !to.Before(from); {
		if to.Unix() < w.pageEnd.Unix() {
			break
		}
		if since = to.Add(time.Second); w.mayEnd(since) {
			return since, nil
		}
		first := to.Add(-span).Truncate(time.Second)
		if first.Before(from) {
			first = from
		}
		began := time.Now()
		blocks, err := w.reader.blocksWithin(ctx, w.home, &w.question, first, to)
		if errors.Is(err, base.ErrTooBroad) && to.Sub(first) > shortestSpan {
			span, fits = min(to.Sub(first)/4, firstSpan), 0
			continue
		}
		if err != nil {
			return since, err
		}
		if fits++; fits == 4 || time.Since(began) < quickSearch {
			span, fits = min(4*span, longestSpan), 0
		}
		if since, err = w.read(ctx, known.addNew(blocks)); err != nil || !since.IsZero() {
			return since, err
		}
		w.stepped = w.stepped || to.Before(w.newest())
		to = first.Add(-time.Second)
	}
	return time.Time{}, nil
}

// read yields the matching entries of blocks, which must be oldest first. It reverses the slice.
func (w *newestWalk) read(ctx context.Context, blocks []audit.FoundBlock) (since time.Time, err error) {
	slices.Reverse(blocks)
	size := blocksPerView
	if w.question.Paged { // one busy block can fill a page, so a page starts with few
		size = 1
	}
	for ; len(blocks) > 0 && blocks[0].Time >= w.pageEnd.Unix(); size = min(2*size, blocksPerView) {
		some := blocks[:min(size, len(blocks))]
		blocks = blocks[len(some):]
		if since = time.Unix(some[0].Time+1, 0); w.mayEnd(since) {
			return since, nil
		}
		if err := w.visit(ctx, some); err != nil {
			return since, err
		}
		w.stepped = w.stepped || since.Before(w.newest())
	}
	return time.Time{}, nil
}

// newest returns the latest time that a matching entry can have.
func (w *newestWalk) newest() time.Time { return earlier(w.question.To, w.now) }

// mayEnd reports whether the budget is spent and the walk has made progress, which guarantees that paging terminates.
func (w *newestWalk) mayEnd(since time.Time) bool {
	return w.stepped && since.Before(w.newest()) && time.Now().After(w.until)
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
