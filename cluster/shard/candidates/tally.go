package candidates

import (
	"bytes"
	"slices"
	"strconv"

	"vertebra/cluster/base"
	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

const (
	// maxApart limits the items that a tally sets apart, so that they fit in a response between nodes.
	maxApart = 20_000
	// spareItems is how many more first items a shard's part keeps than the query needs. A work list loses its first
	// items, and the part must be computed again when it has too few.
	spareItems = 128
)

// shardTally is one shard's part of a tally. It is immutable once it is cached.
type shardTally struct {
	totals index.Totals
	// stopped is set if the scan ended early, because it had found enough.
	stopped bool
}

// tally runs a query that has a Tally. A shard costs one step for each posting or, if its part is cached, for each change
// since then.
func (s *Search) tally() error {
	if s.open != nil {
		return base.ErrTooBroad // the postings do not cover the query
	}
	t := s.query.Tally
	for i, view := range s.source.Views {
		s.tallySource = strconv.Itoa(int(view.Bounds().Low))
		part, err := s.newShardCounter(view).count(i)
		if err != nil {
			return err
		}
		t.Merge(&s.totals, &part.totals)
		if s.Full() || t.Suffices(&index.Totals{}, &s.totals) {
			break
		}
	}
	return nil
}

// shardCounter computes one shard's part of a tally.
type shardCounter struct {
	search *Search
	view   *storage.View
	owners ownerFinder
	// kept is the query's tally with spare items.
	kept index.Tally
	// lists has a posting of each list on which the part depends.
	lists []record.Posting
}

func (s *Search) newShardCounter(view *storage.View) *shardCounter {
	t := s.query.Tally
	c := &shardCounter{search: s, view: view, owners: ownerFinder{Owners: t.Owners, view: view}, kept: *t}
	if t.First > 0 {
		c.kept.First += spareItems
	}
	for _, scan := range s.scans {
		c.lists = append(c.lists, record.Posting{Field: scan.Field, Value: scan.Low})
	}
	if t.Owners != nil {
		c.lists = append(c.lists, record.Posting{Field: t.Owners.Field})
	}
	return c
}

// count returns the part of the i-th shard, from the cache if possible.
func (c *shardCounter) count(i int) (part *shardTally, err error) {
	s, t := c.search, c.search.query.Tally
	if t.Owners != nil {
		if c.owners.posted, err = s.source.Backfilled(i, t.Owners.Backfill); err != nil {
			return nil, err
		}
	}
	// A later page is rarely asked for twice.
	if s.source.Tallies == nil || t.After != "" || t.Owners != nil && !c.owners.posted {
		return c.scan()
	}
	part, err = c.fromCache()
	if err != nil || part != nil && c.suffices(part) {
		return part, err
	}
	before := s.passed
	part, err = c.scan()
	if err == nil && s.passed-before >= minCachedPostings {
		c.store(part)
	}
	return part, err
}

// suffices reports whether a cached part has all that the search needs of this shard.
func (c *shardCounter) suffices(part *shardTally) bool {
	t := c.search.query.Tally
	if part.stopped {
		return t.Suffices(&part.totals, &c.search.totals)
	}
	return !t.IsShort(&part.totals)
}

func (c *shardCounter) store(part *shardTally) {
	if len(part.totals.Apart) > maxApart {
		return
	}
	if mark, ok := c.view.WatchLists(c.lists); ok {
		c.search.source.Tallies.put(c.search.query, c.view.Shard(), cachedPart{mark, part})
	}
}

// fromCache returns the cached part after applying the changes to its lists, or nil.
func (c *shardCounter) fromCache() (*shardTally, error) {
	cached, found := c.search.source.Tallies.get(c.search.query, c.view.Shard())
	if !found {
		return nil, nil
	}
	changes, known := c.view.ListChanges(c.lists, cached.mark)
	if !known || slices.ContainsFunc(changes, c.affectsOwners) {
		return nil, nil
	}
	if len(changes) == 0 {
		return cached.part, nil
	}
	part := &shardTally{cached.part.totals.Clone(), cached.part.stopped}
	for _, change := range changes {
		if !c.isScanned(change.Posting) {
			continue
		}
		item, treatment, err := c.itemOf(change.Subject, change.Document)
		if err != nil {
			return nil, err
		}
		if change.Left {
			c.kept.Remove(&part.totals, item, treatment)
		} else {
			c.kept.Add(&part.totals, item, treatment)
		}
	}
	c.kept.Finish(&part.totals)
	c.store(part)
	return part, nil
}

// affectsOwners reports whether a change may alter the treatment of a subject, whose documents only a scan can find.
func (c *shardCounter) affectsOwners(change storage.ListChange) bool {
	return c.owners.Owners != nil && change.Posting.Field == c.owners.Field
}

// isScanned reports whether a posting is in one of the search's scans.
func (c *shardCounter) isScanned(p record.Posting) bool {
	return slices.ContainsFunc(c.search.scans, func(scan index.Scan) bool {
		return scan.Field == p.Field && bytes.Compare(p.Value, scan.Low) >= 0 &&
			(scan.High == nil || bytes.Compare(p.Value, scan.High) < 0)
	})
}

// itemOf returns the item of a posting's document and its treatment, which is TreatAsAbsent unless it matches.
func (c *shardCounter) itemOf(subject record.Subject, document index.Document) (string, index.Treatment, error) {
	s := c.search
	if err := s.countPostings(1); err != nil || len(document) == 0 || !s.matcher.Matches(document) {
		return "", index.TreatAsAbsent, err
	}
	m, ok := s.query.Check(document)
	if !ok {
		return "", index.TreatAsAbsent, nil
	}
	treatment, err := c.owners.treatment(subject)
	return m.Subject, treatment, err
}

// scan computes the part from the postings.
func (c *shardCounter) scan() (*shardTally, error) {
	s, t, part := c.search, c.search.query.Tally, &shardTally{}
	defer c.kept.Finish(&part.totals)
	mayStop := !t.Ordered || len(s.scans) == 1 && !c.view.Bounds().Folding() // a merge leaves two runs of postings
	for _, scan := range s.scans {
		for posting, err := range c.view.VerifiedPostings(scan.Field, scan.Low, scan.High) {
			if err != nil {
				return nil, err
			}
			item, treatment, err := c.itemOf(posting.Key.Subject, posting.Document)
			if err != nil {
				return nil, err
			}
			c.kept.Add(&part.totals, item, treatment)
			part.stopped = mayStop && t.Suffices(&part.totals, &s.totals) || len(part.totals.Apart) > maxApart
			if part.stopped {
				part.totals.Interrupt()
				return part, nil
			}
		}
	}
	return part, nil
}
