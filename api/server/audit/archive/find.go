package archive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// Archive finds the accesses that a cluster keeps. A question is asked of the search for blocks, some at a time, and each block
// that may hold an answer is read. Auditors are told all, the oldest first, by each; people the newest first, by Newest, and what
// of them is said by audit.PersonView. It is safe for concurrent use.
type Archive struct{ Cluster backend.Cluster }

var _ audit.Archive = (*Archive)(nil)

const (
	// mostBlocks is how many blocks one search may find; more are asked for by halves of the time.
	mostBlocks = 4000
	// shortestSpan is the shortest time that is halved no more.
	shortestSpan = 2 * time.Second
	// patience bounds one search, and reading the blocks of one view.
	patience = 30 * time.Second
	// blocksAView is how many blocks are read on one view.
	blocksAView = 16
)

// errEnough ends a walk through accesses: its caller has what it wants.
var errEnough = errors.New("archive: enough accesses")

// errTooBroad: so many accesses in a moment that they cannot be listed.
func errTooBroad() error {
	return fhir.Refused(503, "too-costly", "There is too much to look through in a moment: ask for a shorter time")
}

// Numbers implements audit.Archive: accesses are written down under the number that was looked at, so they are under all that the
// person has or had.
func (a *Archive) Numbers(ctx context.Context, person record.Subject) ([]record.Subject, error) {
	if person == "" {
		return []record.Subject{""}, nil
	}
	numbers, err := backend.People(a.Cluster, cluster.Freshness{}).Numbers(ctx, fhir.Number(person))
	if err != nil && !errors.Is(err, people.ErrCircle) { // the records were looked at, whichever person they are of
		return nil, err
	}
	people := make([]record.Subject, len(numbers))
	for i, n := range numbers {
		people[i] = record.Subject(n)
	}
	return people, nil
}

// each yields the accesses that a question asks for, under one number after the other.
func (a *Archive) each(ctx context.Context, q audit.Question, numbers []record.Subject, yield func(*audit.Record) error) error {
	for _, n := range numbers {
		q.Person = n
		err := a.eachBlock(ctx, &q, func(blocks []audit.FoundBlock) error { return a.eachAnswer(ctx, &q, blocks, yield) })
		if errors.Is(err, cluster.ErrTooBroad) { // as an answer that would be one of a search for people
			return errTooBroad()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachBlock finds the blocks that may hold answers: of a person by the index of their shard, and by the search what the index
// has not.
func (a *Archive) eachBlock(ctx context.Context, q *audit.Question, yield func([]audit.FoundBlock) error) error {
	from, to := q.Blocks()
	if q.Person == "" {
		return a.eachBlocks(ctx, q, from, to, yield)
	}
	indexed, err := a.indexedBlocks(ctx, q, math.MaxInt)
	if err != nil {
		return err
	}
	if indexed.through.IsZero() {
		return a.eachBlocks(ctx, q, from, to, yield)
	}
	known := make(map[record.Key]bool, len(indexed.blocks))
	for _, b := range indexed.blocks {
		known[b.Key] = true
	}
	if err := yield(indexed.blocks); err != nil {
		return err
	}
	// What is later, by whatever time: a block that came late is found by one behind its accesses.
	if behind := indexed.through.Add(time.Second); from.Before(behind) {
		from = behind
	}
	return a.eachBlocks(ctx, q, from, a.Cluster.Now().Add(time.Hour), func(blocks []audit.FoundBlock) error {
		return yield(slices.DeleteFunc(blocks, func(b audit.FoundBlock) bool { return known[b.Key] }))
	})
}

// eachBlocks finds the blocks that end in a time, some at a time. A time with too many is divided.
func (a *Archive) eachBlocks(ctx context.Context, q *audit.Question, from, to time.Time, yield func([]audit.FoundBlock) error) error {
	blocks, err := a.blocksWithin(ctx, q, from, to)
	if err == nil {
		return yield(blocks)
	}
	if !errors.Is(err, cluster.ErrTooBroad) || to.Sub(from) <= shortestSpan {
		return err
	}
	middle := a.divide(from, to)
	if err := a.eachBlocks(ctx, q, from, middle, yield); err != nil {
		return err
	}
	return a.eachBlocks(ctx, q, middle.Add(time.Second), to, yield)
}

// blocksWithin finds the blocks that end in a time, both ends included, in the order of their times; cluster.ErrTooBroad where
// one search cannot look through them.
func (a *Archive) blocksWithin(ctx context.Context, q *audit.Question, from, to time.Time) ([]audit.FoundBlock, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	query := q.Query(from, to, mostBlocks)
	if q.Person != "" {
		query.In = string(homeOf(a.Cluster, backend.FirstShard(a.Cluster, q.Person)))
	}
	found, err := a.Cluster.Search(ctx, query, cluster.Freshness{})
	if err == nil && found.TooMany {
		err = cluster.ErrTooBroad
	}
	if err != nil {
		return nil, err
	}
	return foundBlocks(found)
}

// divide returns where a time is divided: a long one that reaches into the present not in its middle, since a
// question without dates begins long before there was a log, but where the last days begin, then twice as many.
func (a *Archive) divide(from, to time.Time) time.Time {
	middle := from.Add(to.Sub(from) / 2)
	if now := a.Cluster.Now(); to.After(now) {
		if recent := now.Add(-24 * time.Hour); middle.Before(recent) {
			middle = recent
		}
	} else if ago := now.Sub(to); middle.Before(to.Add(-2 * ago)) {
		middle = to.Add(-2 * ago)
	}
	return middle.Truncate(time.Second)
}

// foundBlocks are the blocks that were found, in the order of their times.
func foundBlocks(found backend.Found) ([]audit.FoundBlock, error) {
	names := make([]string, 0, len(found.Matches))
	for _, match := range found.Matches {
		names = append(names, match.Of)
	}
	slices.Sort(names)
	blocks := make([]audit.FoundBlock, 0, len(names))
	for _, name := range names {
		block, ok := audit.ParseFound(name)
		if !ok {
			return nil, fmt.Errorf("archive: a block's name: %w", audit.ErrCorrupt)
		}
		blocks = append(blocks, block)
	}
	return blocks, nil
}

// eachAnswer reads what is asked for of some blocks: those side by side that one shard has on one view.
func (a *Archive) eachAnswer(ctx context.Context, q *audit.Question, blocks []audit.FoundBlock, yield func(*audit.Record) error) error {
	for len(blocks) > 0 {
		n := 1
		for n < min(len(blocks), blocksAView) && blocks[n].Key.Subject == blocks[0].Key.Subject {
			n++
		}
		answers, err := a.answersIn(ctx, q, blocks[:n])
		if err != nil {
			return err
		}
		for i := range answers {
			if err := yield(&answers[i]); err != nil {
				return err
			}
		}
		blocks = blocks[n:]
	}
	return nil
}

func (a *Archive) answersIn(ctx context.Context, q *audit.Question, blocks []audit.FoundBlock) (answers []audit.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	view, err := a.Cluster.View(ctx, blocks[0].Key.Subject, cluster.Freshness{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	for _, b := range blocks {
		rec, found, err := view.Get(b.Key)
		if err != nil {
			return nil, err
		}
		if !found { // forgotten meanwhile, since its time had come
			continue
		}
		block, err := audit.DecodeBlock(rec.Body)
		if err != nil {
			return nil, err
		}
		some, err := q.Answers(&block)
		if err != nil {
			return nil, err
		}
		answers = append(answers, some...)
	}
	return answers, nil
}
