package candidates

import (
	"strconv"

	"vertebra/index"
	"vertebra/storage"
	"vertebra/storage/record"
)

// maxApart limits the items that a tally sets apart, so that they fit in a response between nodes.
const maxApart = 20_000

// shardTally is one shard's part of a tally. It is immutable once it is cached.
type shardTally struct {
	totals index.Totals
	// stopped is set if the scan ended early, because it had found enough.
	stopped bool
}

// tally runs a query that has a Tally. Its cost is one step for each posting, except in the shards whose part is cached.
func (s *Search) tally() error {
	if s.open != nil {
		return ErrTooBroad // the postings do not cover the query
	}
	t := s.query.Tally
	for i, view := range s.source.Views {
		s.tallySource = strconv.Itoa(int(view.Bounds().Low))
		part, err := s.cachedTally(i, view)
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

// cachedTally returns the part of the i-th shard, from the cache if its lists have not changed.
func (s *Search) cachedTally(i int, view *storage.View) (part *shardTally, err error) {
	t := s.query.Tally
	owners := ownerFinder{Owners: t.Owners, view: view}
	var lists []record.Posting
	for _, scan := range s.scans {
		lists = append(lists, record.Posting{Field: scan.Field, Value: scan.Low})
	}
	if t.Owners != nil {
		lists = append(lists, record.Posting{Field: t.Owners.Field})
		if owners.posted, err = s.source.Backfilled(i, t.Owners.Backfill); err != nil {
			return nil, err
		}
	}
	version, cacheable := view.ListVersion(lists)
	// A later page is rarely asked for twice.
	cacheable = cacheable && s.source.Tallies != nil && t.After == "" && (t.Owners == nil || owners.posted)
	if cacheable {
		part = s.source.Tallies.get(s.query, version)
	}
	if part != nil && (!part.stopped || t.Suffices(&part.totals, &s.totals)) {
		return part, nil
	}
	before := s.passed
	part, err = s.scanTally(view, &owners)
	if err == nil && cacheable && s.passed-before >= minCachedPostings {
		s.source.Tallies.put(s.query, version, part)
	}
	return part, err
}

// scanTally computes the part of one shard.
func (s *Search) scanTally(view *storage.View, owners *ownerFinder) (*shardTally, error) {
	t, part := s.query.Tally, &shardTally{}
	defer t.Finish(&part.totals)
	mayStop := !t.Ordered || len(s.scans) == 1 && !view.Bounds().Folding() // a merge leaves two runs of postings
	for _, scan := range s.scans {
		for posting, err := range view.VerifiedPostings(scan.Field, scan.Low, scan.High) {
			if err == nil {
				err = s.countPostings(1)
			}
			if err != nil {
				return nil, err
			}
			if len(posting.Document) == 0 || !s.matcher.Matches(posting.Document) {
				continue
			}
			m, ok := s.query.Check(posting.Document)
			if !ok {
				continue
			}
			treatment, err := owners.treatment(posting.Key.Subject)
			if err != nil {
				return nil, err
			}
			t.Add(&part.totals, m.Subject, treatment)
			part.stopped = mayStop && t.Suffices(&part.totals, &s.totals) || len(part.totals.Apart) > maxApart
			if part.stopped {
				return part, nil
			}
		}
	}
	return part, nil
}
