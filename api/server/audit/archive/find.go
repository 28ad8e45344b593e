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
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// Archive queries the audit entries stored in a cluster. It finds candidate blocks in batches and filters their
// entries. Auditors get all entries, oldest first. Patients get the newest first, filtered by [audit.PersonView]. It is
// safe for concurrent use.
type Archive struct {
	Cluster backend.Cluster
	// Objects reads the entries that have moved. If it is nil, a query that needs them fails.
	Objects *Objects
}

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
	numbers, err := backend.ViewFunc(a.Cluster, base.Freshness{}).Numbers(ctx, fhir.Number(person))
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
	r := &reader{Archive: a}
	for _, n := range numbers {
		q.Person = n
		err := r.eachBlock(ctx, &q, func(blocks []audit.FoundBlock) error { return r.eachMatch(ctx, &q, blocks, yield) })
		if errors.Is(err, base.ErrTooBroad) { // the default error text is meant for patient searches
			return errTooBroad()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachBlock yields the blocks that may match q, oldest first.
func (r *reader) eachBlock(ctx context.Context, q *audit.Query, yield func([]audit.FoundBlock) error) error {
	if q.Person == "" {
		from, to := q.BlockTimeRange()
		return r.searchRange(from, to, func(from, to time.Time) ([]audit.FoundBlock, error) {
			blocks, err := r.blocksWithin(ctx, "", q, from, to)
			// A late block also has postings in a later range.
			return slices.DeleteFunc(blocks, func(b audit.FoundBlock) bool { return b.Time < from.Unix() }), err
		}, yield)
	}
	homes, err := r.homesOf(ctx, q.Person)
	if err != nil {
		return err
	}
	if len(homes) == 1 {
		return r.eachBlockIn(ctx, homes[0], q, yield)
	}
	var all []audit.FoundBlock
	for _, home := range homes {
		err := r.eachBlockIn(ctx, home, q, func(blocks []audit.FoundBlock) error {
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
func (r *reader) eachBlockIn(
	ctx context.Context, home record.Subject, q *audit.Query, yield func([]audit.FoundBlock) error,
) error {
	from, to := q.BlockTimeRange()
	indexed, err := r.indexedBlocks(ctx, home, q, math.MaxInt)
	if err != nil || indexed.unused {
		return err
	}
	known := blockSet{}
	if !indexed.through.IsZero() {
		if err := yield(known.addNew(indexed.blocks)); err != nil {
			return err
		}
		// Search up to the present regardless of q.To, because a late block has postings after the time of its entries.
		// A later q.To still counts, because the clock that dated an entry may have been further ahead.
		to = indexed.latest
		if q.To.After(to) {
			to = q.To
		}
		if behind := indexed.through.Add(time.Second); from.Before(behind) {
			from = behind
		}
	}
	return r.searchRange(from, to, func(from, to time.Time) ([]audit.FoundBlock, error) {
		blocks, err := r.blocksWithin(ctx, home, q, from, to)
		return known.addNew(blocks), err
	}, yield)
}

// blockSet holds the keys and times of the blocks that a query has found. A block can be found in the index, at each
// time at which it has postings, and in its volume.
type blockSet map[audit.FoundBlock]bool

// addNew adds blocks to the set, and removes from the slice those that were in it.
func (s blockSet) addNew(blocks []audit.FoundBlock) []audit.FoundBlock {
	return slices.DeleteFunc(blocks, func(b audit.FoundBlock) bool {
		b.Sealed = nil
		known := s[b]
		s[b] = true
		return known
	})
}

// searchRange yields the results of search for [from, to] in batches, splitting a range that has too many.
func (a *Archive) searchRange(
	from, to time.Time, search func(from, to time.Time) ([]audit.FoundBlock, error), yield func([]audit.FoundBlock) error,
) error {
	blocks, err := search(from, to)
	if err == nil {
		return yield(blocks)
	}
	if !errors.Is(err, base.ErrTooBroad) || to.Sub(from) <= shortestSpan {
		return err
	}
	middle := a.divide(from, to)
	if err := a.searchRange(from, middle, search, yield); err != nil {
		return err
	}
	return a.searchRange(middle.Add(time.Second), to, search, yield)
}

// blocksWithin returns the blocks that end in [from, to] in time order, or base.ErrTooBroad if there are too many
// for one search. If home is empty, it searches all homes. It reads the volumes second, so that it finds a block that
// is sealed meanwhile.
func (r *reader) blocksWithin(
	ctx context.Context, home record.Subject, q *audit.Query, from, to time.Time,
) ([]audit.FoundBlock, error) {
	blocks, err := r.storedWithin(ctx, home, q, from, to)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	homes := []record.Subject{home}
	if home == "" {
		if homes, err = r.allHomes(ctx); err != nil {
			return nil, err
		}
	}
	sealed, err := r.sealedWithin(ctx, homes, q, from, to)
	if err != nil {
		return nil, err
	}
	blocks = blockSet{}.addNew(append(sealed, blocks...))
	slices.SortFunc(blocks, func(a, b audit.FoundBlock) int { // the order of foundBlocks
		if a.Time != b.Time {
			return cmp.Compare(a.Time, b.Time)
		}
		return cmp.Or(cmp.Compare(a.Key.Subject+separator, b.Key.Subject+separator), cmp.Compare(a.Key.Rest, b.Key.Rest))
	})
	return blocks, nil
}

// storedWithin is like blocksWithin, but finds only the blocks that are not sealed.
func (a *Archive) storedWithin(
	ctx context.Context, home record.Subject, q *audit.Query, from, to time.Time,
) ([]audit.FoundBlock, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	query := q.BlockSearch(from, to, maxSearchBlocks)
	query.Slots = audit.SlotOf(home)
	found, err := a.Cluster.Search(ctx, query, base.Freshness{})
	if err == nil && found.TooMany {
		err = base.ErrTooBroad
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
func (r *reader) eachMatch(
	ctx context.Context, q *audit.Query, blocks []audit.FoundBlock, yield func(*audit.Record) error,
) error {
	for len(blocks) > 0 {
		n := 1
		for n < min(len(blocks), blocksPerView) && blocks[n].Key.Subject == blocks[0].Key.Subject {
			n++
		}
		matches, err := r.matchesIn(ctx, q, blocks[:n])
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

func (r *reader) matchesIn(
	ctx context.Context, q *audit.Query, found []audit.FoundBlock,
) (matches []audit.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	blocks, err := r.readBlocks(ctx, found)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		some, err := q.Filter(&block)
		if err != nil {
			return nil, err
		}
		matches = append(matches, some...)
	}
	return matches, nil
}
