package archive

import (
	"cmp"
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

// Archive queries the audit entries stored in a cluster. It finds candidate blocks in batches and filters their
// entries. Auditors get all entries, oldest first. Patients get the newest first, filtered by [audit.PersonView]. It is
// safe for concurrent use.
type Archive struct{ Cluster backend.Cluster }

var _ audit.Archive = (*Archive)(nil)

const (
	// maxSearchBlocks limits the results of one search. A time range with more blocks is split.
	maxSearchBlocks = 4000
	// shortestSpan is the length at which a time range is no longer split.
	shortestSpan = 2 * time.Second
	// queryTimeout is the timeout for one search, or for reading one batch of blocks.
	queryTimeout = 30 * time.Second
	// blocksPerView is the number of blocks read from one view.
	blocksPerView = 16
)

// errEnough stops an iteration early.
var errEnough = errors.New("archive: enough accesses")

// errTooBroad returns the error for a time range that has too many blocks but cannot be split.
func errTooBroad() error {
	return fhir.GenericError(503, "too-costly", "There is too much to look through in a moment: ask for a shorter time")
}

// Numbers implements audit.Archive. An entry names the number that was accessed, so this includes superseded numbers.
func (a *Archive) Numbers(ctx context.Context, person record.Subject) ([]record.Subject, error) {
	if person == "" {
		return []record.Subject{""}, nil
	}
	numbers, err := backend.ViewFunc(a.Cluster, cluster.Freshness{}).Numbers(ctx, fhir.Number(person))
	if err != nil && !errors.Is(err, people.ErrCircle) { // accesses to numbers in a merge cycle still count
		return nil, err
	}
	people := make([]record.Subject, len(numbers))
	for i, n := range numbers {
		people[i] = record.Subject(n)
	}
	return people, nil
}

// each yields the entries that match q, for each number in turn.
func (a *Archive) each(ctx context.Context, q audit.Query, numbers []record.Subject, yield func(*audit.Record) error) error {
	for _, n := range numbers {
		q.Person = n
		err := a.eachBlock(ctx, &q, func(blocks []audit.FoundBlock) error { return a.eachMatch(ctx, &q, blocks, yield) })
		if errors.Is(err, cluster.ErrTooBroad) { // the default error text is meant for patient searches
			return errTooBroad()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachBlock yields the blocks that may match q, oldest first.
func (a *Archive) eachBlock(ctx context.Context, q *audit.Query, yield func([]audit.FoundBlock) error) error {
	if q.Person == "" {
		from, to := q.BlockTimeRange()
		return a.searchRange(ctx, "", q, from, to, yield)
	}
	homes, err := a.homesOf(ctx, q.Person)
	if err != nil {
		return err
	}
	if len(homes) == 1 {
		return a.eachBlockIn(ctx, homes[0], q, yield)
	}
	var all []audit.FoundBlock
	for _, home := range homes {
		err := a.eachBlockIn(ctx, home, q, func(blocks []audit.FoundBlock) error {
			all = append(all, blocks...)
			return nil
		})
		if err != nil {
			return err
		}
	}
	slices.SortStableFunc(all, func(a, b audit.FoundBlock) int { return cmp.Compare(a.Time, b.Time) })
	return yield(all)
}

// eachBlockIn yields the blocks of one home that may match a patient's query. It reads the home's index, and searches
// only for unindexed blocks.
func (a *Archive) eachBlockIn(
	ctx context.Context, home record.Subject, q *audit.Query, yield func([]audit.FoundBlock) error,
) error {
	from, to := q.BlockTimeRange()
	indexed, err := a.indexedBlocks(ctx, home, q, math.MaxInt)
	if err != nil || indexed.unused {
		return err
	}
	if indexed.through.IsZero() {
		return a.searchRange(ctx, home, q, from, to, yield)
	}
	known := make(map[record.Key]bool, len(indexed.blocks))
	for _, b := range indexed.blocks {
		known[b.Key] = true
	}
	if err := yield(indexed.blocks); err != nil {
		return err
	}
	// Search up to the present regardless of q.To, because a late block has postings after the time of its entries.
	if behind := indexed.through.Add(time.Second); from.Before(behind) {
		from = behind
	}
	return a.searchRange(ctx, home, q, from, indexed.latest, func(blocks []audit.FoundBlock) error {
		return yield(slices.DeleteFunc(blocks, func(b audit.FoundBlock) bool { return known[b.Key] }))
	})
}

// searchRange yields the blocks that end in [from, to] in batches, splitting a range that has too many.
func (a *Archive) searchRange(
	ctx context.Context, home record.Subject, q *audit.Query, from, to time.Time, yield func([]audit.FoundBlock) error,
) error {
	blocks, err := a.blocksWithin(ctx, home, q, from, to)
	if err == nil {
		return yield(blocks)
	}
	if !errors.Is(err, cluster.ErrTooBroad) || to.Sub(from) <= shortestSpan {
		return err
	}
	middle := a.divide(from, to)
	if err := a.searchRange(ctx, home, q, from, middle, yield); err != nil {
		return err
	}
	return a.searchRange(ctx, home, q, middle.Add(time.Second), to, yield)
}

// blocksWithin returns the blocks that end in [from, to] in time order, or cluster.ErrTooBroad if there are too many
// for one search. If home is empty, it searches all homes.
func (a *Archive) blocksWithin(
	ctx context.Context, home record.Subject, q *audit.Query, from, to time.Time,
) ([]audit.FoundBlock, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	query := q.BlockSearch(from, to, maxSearchBlocks)
	query.ShardOf = string(home)
	found, err := a.Cluster.Search(ctx, query, cluster.Freshness{})
	if err == nil && found.TooMany {
		err = cluster.ErrTooBroad
	}
	if err != nil {
		return nil, err
	}
	blocks, err := foundBlocks(found)
	// The search covers the whole shard, which may have several of the patient's homes.
	return slices.DeleteFunc(blocks, func(b audit.FoundBlock) bool { return home != "" && b.Key.Subject != home }), err
}

// divide returns the point at which to split a time range. A query without dates starts long before the log does, so a
// long range is split near the present: one day ago, and then exponentially further back.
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

// foundBlocks decodes search results and sorts them by time.
func foundBlocks(found backend.SearchResult) ([]audit.FoundBlock, error) {
	names := make([]string, 0, len(found.Matches))
	for _, match := range found.Matches {
		names = append(names, match.Subject)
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

// eachMatch yields the matching entries of blocks. Consecutive blocks of one home share a view.
func (a *Archive) eachMatch(ctx context.Context, q *audit.Query, blocks []audit.FoundBlock, yield func(*audit.Record) error) error {
	for len(blocks) > 0 {
		n := 1
		for n < min(len(blocks), blocksPerView) && blocks[n].Key.Subject == blocks[0].Key.Subject {
			n++
		}
		matches, err := a.matchesIn(ctx, q, blocks[:n])
		if err != nil {
			return err
		}
		for i := range matches {
			if err := yield(&matches[i]); err != nil {
				return err
			}
		}
		blocks = blocks[n:]
	}
	return nil
}

func (a *Archive) matchesIn(ctx context.Context, q *audit.Query, blocks []audit.FoundBlock) (matches []audit.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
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
		if !found { // expired since the search
			continue
		}
		block, err := audit.DecodeBlock(rec.Body)
		if err != nil {
			return nil, err
		}
		some, err := q.Filter(&block)
		if err != nil {
			return nil, err
		}
		matches = append(matches, some...)
	}
	return matches, nil
}
