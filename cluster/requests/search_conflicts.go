package requests

import (
	"errors"
	"slices"

	"vertebra/cluster/base"
	"vertebra/cluster/shard"
	"vertebra/cluster/shard/pending"
	"vertebra/index"
	"vertebra/storage/record"
)

// A leased search does not wait for the pending entries that cannot change its result. A write can do so in two ways:
//
//   - It adds a match. Before the search runs, each pending document is tested against the query, and the search waits
//     for those that match.
//   - It changes or removes something that the search has consulted: a hit, the owner of a hit, or the survivor into which
//     a hit was merged. After the search, these are compared with the subjects of the entries that it skipped. The
//     survivor may be on another node, so each part reports what it skipped.
//
// In the second case the search is repeated, and waits for all pending entries. So does a query of the recall index, whose
// documents are not in the log, and a tally, which does not remember its hits.

// errSearchConflict means that a search has consulted a subject with a pending write.
var errSearchConflict = errors.New("cluster: the search has read a subject with a pending write")

// subjectSet is a sorted list of distinct subjects.
type subjectSet []record.Subject

// newSubjectSet returns the set of the subjects, which it reorders.
func newSubjectSet(subjects []record.Subject) subjectSet {
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

func (s subjectSet) has(subject record.Subject) bool {
	_, found := slices.BinarySearch(s, subject)
	return found
}

// scopeOfSearch returns the scope with which a search begins.
func scopeOfSearch(h *shard.Host, q *index.Query) scope {
	if recall := h.Workers.Recalled.Profile; q.Tally != nil || recall != nil && recall.Number == q.Profile.Number {
		return scopeUsual
	}
	return scopeConflicts
}

// searchNeeds returns a function that finds the index for which a leased search must wait. It is for one goroutine.
func searchNeeds(h *shard.Host, q *index.Query, f freshness) func(pending.Snapshot) uint64 {
	if f.scope != scopeConflicts {
		return pending.Snapshot.ForShard
	}
	matches := pendingTest(h, q)
	return func(ahead pending.Snapshot) uint64 { return ahead.ForSearch(matches) }
}

// pendingTest returns a function that accepts every document that a search for q could return.
func pendingTest(h *shard.Host, q *index.Query) func(record.Table, index.Document) bool {
	var matcher *index.Matcher // most searches meet no pending document
	return func(table record.Table, document index.Document) bool {
		if matcher == nil {
			matcher = q.Matcher()
		}
		if !matcher.Matches(document) {
			return false
		}
		if profile := h.Profiles[table]; profile == nil || profile.Number != q.Profile.Number {
			return true // Check may not understand the document
		}
		_, accepted := q.Check(document)
		return accepted
	}
}

// skippedAt returns the subjects of the pending entries that a search at a position has not seen. ahead is parallel to in,
// or empty.
func skippedAt(at base.Position, in []*shard.Replica, ahead []pending.Snapshot) subjectSet {
	var subjects []record.Subject
	for i := range ahead {
		subjects = ahead[i].Above(at.Of(in[i].ID).Index).AppendSubjects(subjects)
	}
	return newSubjectSet(subjects)
}

// checkSurvivors returns errSearchConflict if a match refers to a subject that was skipped.
func (f *SearchResult) checkSurvivors() error {
	for _, m := range f.Matches {
		if f.skipped.has(record.Subject(m.Subject)) {
			return errSearchConflict
		}
	}
	return nil
}
