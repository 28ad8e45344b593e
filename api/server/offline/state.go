package offline

import (
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"vertebra/index"
	"vertebra/storage/record"
)

// errUnsupported means that a service has asked for something that only a node provides.
var errUnsupported = errors.New("offline: the operation needs a node")

// maxHistory limits the replaced versions of a record that stay readable, because a file may repeat one number without
// end. The rules read them only to date a merge.
const maxHistory = 64

// state holds records in memory. It implements record.Reader.
type state struct {
	now time.Time
	// records has the newest versions of each subject, and subjects the order in which they arrived.
	records  map[record.Subject][]Version
	subjects []record.Subject
	// history has the retained versions of each record, oldest first. replaced has those that were not yet taken.
	history  map[record.Key][]record.Record
	replaced []Version
	// due lists the records that were written with an expired timer.
	due []record.Key
	// applied counts the mutations, each of which advances the time of versions by a microsecond.
	applied int64
	// documents and sketches cache the Patients for search. They are empty after a Patient has changed.
	documents []index.Document
	sketches  []index.Sketch
	scratch   []byte
}

func (s *state) reset() {
	for _, subject := range s.subjects { // clear would take as long as for the largest group so far
		delete(s.records, subject)
	}
	s.subjects, s.due, s.history, s.applied = s.subjects[:0], nil, nil, 0
	s.forgetDocuments()
}

func (s *state) forgetDocuments() { s.documents, s.sketches = s.documents[:0], s.sketches[:0] }

// set replaces a subject's records.
func (s *state) set(subject record.Subject, versions []Version) {
	if _, known := s.records[subject]; !known {
		s.subjects = append(s.subjects, subject)
	}
	s.records[subject] = versions
}

// find returns the newest version of a record, which may be a deletion, or nil.
func (s *state) find(key record.Key) *Version {
	versions := s.records[key.Subject]
	for i := range versions {
		if versions[i].Key.Table == key.Table && versions[i].Key.Rest == key.Rest {
			return &versions[i]
		}
	}
	return nil
}

// apply applies a mutation. Its preconditions hold, because transactions run one at a time. The queue of duplicate
// checks is left out, since every patient is checked anyway.
func (s *state) apply(m record.Mutation) (err error) {
	command := record.Command{Kind: record.KindMutation, Mutation: m}
	if s.scratch, err = command.AppendBinary(s.scratch[:0]); err != nil { // enforces the limits of a log entry
		return err
	}
	if slices.ContainsFunc(m.Appends, func(a record.Append) bool { return a.Key.Table != record.QualityQueues }) {
		return errUnsupported
	}
	s.applied++
	for _, w := range m.Writes {
		if w.Key.Table != record.QualityQueues {
			s.write(Version{Write: w, Index: 1, Time: s.now.UnixMicro() + s.applied})
		}
	}
	return nil
}

func (s *state) write(v Version) {
	key := v.Key
	if old := s.find(key); old == nil {
		s.set(key.Subject, append(s.records[key.Subject], v))
	} else {
		if v.KeepHistory {
			s.retain(*old)
		}
		v.Index = old.Index + 1
		*old = v
	}
	if v.Version == 0 && s.history[key] == nil { // the deletion has nothing to hide
		s.set(key.Subject, slices.DeleteFunc(s.records[key.Subject], func(v Version) bool { return v.Key == key }))
	}
	if v.IsDue(s.now.UnixMicro()) {
		s.due = append(s.due, key)
	}
	if key.Table == record.Demographics {
		s.forgetDocuments()
	}
}

// retain keeps a replaced version as history, which no search needs.
func (s *state) retain(old Version) {
	old.Document, old.Postings = nil, nil
	s.replaced = append(s.replaced, old)
	if s.history == nil {
		s.history = map[record.Key][]record.Record{}
	}
	history := append(s.history[old.Key], old.record())
	s.history[old.Key] = history[max(0, len(history)-maxHistory):]
}

// Get implements record.Reader.
func (s *state) Get(key record.Key) (record.Record, bool, error) {
	if v := s.find(key); v != nil && v.Version != 0 {
		return v.record(), true, nil
	}
	return record.Record{}, false, nil
}

// Scan implements record.Reader.
func (s *state) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return s.ScanFrom(subject, table, "")
}

// ScanFrom implements record.Reader.
func (s *state) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	var found []record.Record
	for _, v := range s.records[subject] {
		if v.Key.Table == table && v.Key.Rest >= from && v.Version != 0 {
			found = append(found, v.record())
		}
	}
	slices.SortFunc(found, func(a, b record.Record) int { return strings.Compare(a.Key.Rest, b.Key.Rest) })
	return sequenceOf(found)
}

// History implements record.Reader.
func (s *state) History(key record.Key) iter.Seq2[record.Record, error] {
	found := slices.Clone(s.history[key])
	if v := s.find(key); v != nil {
		found = append(found, v.record())
	}
	slices.Reverse(found)
	return sequenceOf(found)
}

func sequenceOf(records []record.Record) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for _, rec := range records {
			if !yield(rec, nil) {
				return
			}
		}
	}
}

// search runs a query for patients that has a sieve. It stops when the matches exceed the query's limit.
func (s *state) search(q *index.Query) (matches []index.Match) {
	if len(s.documents) == 0 {
		for _, subject := range s.subjects {
			if v := s.find(record.Key{Subject: subject, Table: record.Demographics}); v != nil && len(v.Document) > 0 {
				s.documents, s.sketches = append(s.documents, v.Document), append(s.sketches, q.Profile.Sketch(v.Document))
			}
		}
	}
	best, mayMatch, sketches := map[string]float64{}, q.Sieve.MayMatch, s.sketches
	for i := range sketches {
		if !mayMatch(&sketches[i]) || !q.Matches(s.documents[i]) {
			continue
		}
		if m, ok := q.Check(s.documents[i]); ok {
			best[m.Subject] = max(best[m.Subject], m.Score)
		}
		if len(best) > q.Limit {
			break
		}
	}
	for subject, score := range best {
		matches = append(matches, index.Match{Subject: subject, Score: score})
	}
	return matches
}
