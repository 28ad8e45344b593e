package recordtest

import (
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"vertebra/storage/record"
)

var (
	// ErrCondition is returned when a record in the mutation's read set has changed.
	ErrCondition = errors.New("recordtest: a condition does not hold")
	// ErrSlots is returned when a mutation spans several slots, which could belong to different shards.
	ErrSlots = errors.New("recordtest: a mutation over several slots")
	// ErrBlindWrite is returned in Strict mode when a mutation writes a record that it did not read.
	ErrBlindWrite = errors.New("recordtest: a write over what was not read")
	// ErrDuplicateWrite is returned for a mutation that writes a record twice.
	ErrDuplicateWrite = errors.New("recordtest: a mutation writes a record twice")
)

// FakeShard is an in-memory shard. It is not safe for concurrent use.
type FakeShard struct {
	// Records holds the newest version of each record. Tests may modify it directly.
	Records map[record.Key]record.Record
	// Documents and Due hold the records' search documents and timers.
	Documents map[record.Key][]byte
	Due       map[record.Key]time.Time
	// Outcomes holds the outcomes of applied requests.
	Outcomes map[Request]record.Outcome
	// Index is the log index of the last mutation.
	Index uint64
	// Strict rejects blind writes, which could lose a concurrent update.
	Strict bool
	// OneShard treats all slots as one shard, so that a mutation may span several.
	OneShard bool

	replaced map[record.Key][]version // oldest first
}

// Request is the key of a stored outcome. Slot is that of the mutation's subject.
type Request struct {
	Slot record.Slot
	ID   record.RequestID
}

// version is a replaced version or a deletion. If kept is set, it survives Collect.
type version struct {
	record.Record
	kept bool
}

// New returns a shard containing the given records.
func New(records ...record.Record) *FakeShard {
	s := &FakeShard{
		Records: map[record.Key]record.Record{}, Documents: map[record.Key][]byte{}, Due: map[record.Key]time.Time{},
		Outcomes: map[Request]record.Outcome{}, replaced: map[record.Key][]version{},
	}
	for _, r := range records {
		s.Records[r.Key] = r
	}
	return s
}

// Get implements record.Reader.
func (s *FakeShard) Get(key record.Key) (record.Record, bool, error) {
	r, ok := s.Records[key]
	return r, ok, nil
}

// Covers reports whether a view of one subject can also read other subjects.
func (s *FakeShard) Covers(record.Subject) bool { return s.OneShard }

// Scan implements record.Reader.
func (s *FakeShard) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return s.ScanFrom(subject, table, "")
}

// ScanFrom implements record.Reader.
func (s *FakeShard) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return s.At(math.MaxUint64).ScanFrom(subject, table, from)
}

// History implements record.Reader.
func (s *FakeShard) History(key record.Key) iter.Seq2[record.Record, error] {
	return s.At(math.MaxUint64).History(key)
}

// At returns a view of the shard just after the mutation with the given index.
func (s *FakeShard) At(index uint64) record.Reader { return historicView{s, index} }

// Collect drops replaced versions, except those retained by Write.KeepHistory.
func (s *FakeShard) Collect() {
	for key, versions := range s.replaced {
		s.replaced[key] = slices.DeleteFunc(versions, func(v version) bool { return !v.kept })
	}
}

// Decide runs a transaction as a leader would. For a duplicate request it returns the stored outcome. Otherwise it
// calls rule, applies the mutation and returns a nil outcome.
func (s *FakeShard) Decide(subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
	if outcome, known := s.Outcomes[Request{subject.Slot(), request}]; known {
		return &outcome, nil
	}
	m, err := rule(s)
	if err != nil || m.IsZero() {
		return nil, err
	}
	if m.Subject.Slot() != subject.Slot() {
		return nil, ErrSlots
	}
	return nil, s.Apply(m)
}

// Apply applies m atomically. It does not check for a duplicate request.
func (s *FakeShard) Apply(m record.Mutation) error {
	// Round-trip through the log encoding, which enforces the size limits and copies the data.
	room := 4096 // excludes bodies; presizing avoids a second allocation under -race
	for _, w := range m.Writes {
		room += len(w.Body)
	}
	encoded, err := (&record.Command{Kind: record.KindMutation, Mutation: m}).AppendBinary(make([]byte, 0, room))
	if err != nil {
		return err
	}
	command, err := record.DecodeCommand(encoded)
	if err != nil {
		return err
	}
	m = command.Mutation
	if err := s.validate(&m); err != nil {
		return err
	}
	s.Index++
	for _, w := range m.Writes {
		if old, ok := s.Records[w.Key]; ok {
			s.replaced[w.Key] = append(s.replaced[w.Key], version{old, w.KeepHistory})
		}
		delete(s.Records, w.Key)
		delete(s.Documents, w.Key)
		delete(s.Due, w.Key)
		made := record.Record{Key: w.Key, Version: w.Version, Index: s.Index, Time: m.Time, Attributes: w.Attributes, Body: w.Body}
		if w.Version == 0 {
			s.replaced[w.Key] = append(s.replaced[w.Key], version{made, w.KeepHistory})
			continue
		}
		s.Records[w.Key] = made
		if len(w.Document) > 0 {
			s.Documents[w.Key] = w.Document
		}
		for _, p := range w.Postings {
			if micros, ok := p.Due(); ok {
				s.Due[w.Key] = time.UnixMicro(micros).UTC()
			}
		}
	}
	for i, a := range m.Appends {
		rest := binary.BigEndian.AppendUint64([]byte(a.Key.Rest), s.Index)
		a.Key.Rest = string(binary.BigEndian.AppendUint32(rest, uint32(i)))
		s.Records[a.Key] = record.Record{Key: a.Key, Version: 1, Index: s.Index, Time: m.Time, Body: a.Body}
	}
	if !m.Request.IsZero() {
		s.Outcomes[Request{m.Subject.Slot(), m.Request}] = m.Outcome
	}
	return nil
}

// MustApply is like Apply but fails the test on error.
func (s *FakeShard) MustApply(t interface {
	Helper()
	Fatal(...any)
}, m record.Mutation) {
	t.Helper()
	if err := s.Apply(m); err != nil {
		t.Fatal(err)
	}
}

// validate returns an error if m cannot be applied.
func (s *FakeShard) validate(m *record.Mutation) error {
	slots := m.Footprint()
	for _, r := range m.Reads {
		if !slices.Contains(slots, uint64(r.Key.Slot())) {
			slots = append(slots, uint64(r.Key.Slot()))
		}
	}
	if len(slots) > 1 && !s.OneShard {
		return ErrSlots
	}
	for _, r := range m.Reads {
		if s.Records[r.Key].Version != r.Version {
			return ErrCondition
		}
	}
	written := map[record.Key]bool{}
	for _, w := range m.Writes {
		if written[w.Key] {
			return ErrDuplicateWrite
		}
		written[w.Key] = true
		if s.Strict && !slices.ContainsFunc(m.Reads, func(r record.Read) bool { return r.Key == w.Key }) {
			return ErrBlindWrite
		}
	}
	return nil
}

// historicView is a view of the shard at an index. Its iterators gather their results eagerly, because the shard may change
// during iteration.
type historicView struct {
	*FakeShard
	index uint64
}

// Get implements record.Reader.
func (p historicView) Get(key record.Key) (record.Record, bool, error) {
	if newest, ok := p.Records[key]; ok && newest.Index <= p.index {
		return newest, true, nil
	}
	for _, v := range slices.Backward(p.replaced[key]) {
		if v.Index <= p.index && v.Version != 0 {
			return v.Record, true, nil
		} else if v.Index <= p.index {
			break
		}
	}
	return record.Record{}, false, nil
}

// Scan implements record.Reader.
func (p historicView) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return p.ScanFrom(subject, table, "")
}

// ScanFrom implements record.Reader.
func (p historicView) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	var found []record.Record
	add := func(key record.Key) {
		if key.Subject == subject && key.Table == table && key.Rest >= from {
			if r, ok, _ := p.Get(key); ok {
				found = append(found, r)
			}
		}
	}
	for key := range p.Records {
		add(key)
	}
	for key := range p.replaced {
		if _, still := p.Records[key]; !still {
			add(key)
		}
	}
	slices.SortFunc(found, func(a, b record.Record) int { return strings.Compare(a.Key.Rest, b.Key.Rest) })
	return each(found)
}

// History implements record.Reader.
func (p historicView) History(key record.Key) iter.Seq2[record.Record, error] {
	var versions []record.Record
	if newest, ok := p.Records[key]; ok && newest.Index <= p.index {
		versions = append(versions, newest)
	}
	for _, v := range slices.Backward(p.replaced[key]) {
		if v.Index <= p.index {
			versions = append(versions, v.Record)
		}
	}
	return each(versions)
}

func each(records []record.Record) iter.Seq2[record.Record, error] {
	return func(yield func(record.Record, error) bool) {
		for _, r := range records {
			if !yield(r, nil) {
				return
			}
		}
	}
}
