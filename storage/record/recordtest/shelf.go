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
	// ErrCondition is returned for a mutation that read another version than there is.
	ErrCondition = errors.New("recordtest: a condition does not hold")
	// ErrSlots is returned for a mutation with keys of several slots: they may be in several shards.
	ErrSlots = errors.New("recordtest: a mutation over several slots")
	// ErrUnread is returned where Strict is set for a mutation that writes what it did not read.
	ErrUnread = errors.New("recordtest: a write over what was not read")
	// ErrTwice is returned for a mutation that writes a record twice.
	ErrTwice = errors.New("recordtest: a mutation writes a record twice")
)

// Shelf is a shard. It is used by one goroutine at a time.
type Shelf struct {
	// Records are the newest versions. A test may add and delete some without a mutation.
	Records map[record.Key]record.Record
	// Documents are their search records, and Due says when they are to be looked at again.
	Documents map[record.Key][]byte
	Due       map[record.Key]time.Time
	// Outcomes are those of the requests that were decided.
	Outcomes map[Request]record.Outcome
	// Index is that of the last mutation.
	Index uint64
	// Strict: a record that is written was read by the same mutation, so that two clients cannot cross.
	Strict bool
	// OneShard: all slots are in one shard for now, so a mutation may have keys of several.
	OneShard bool

	replaced map[record.Key][]version // oldest first
}

// Request is a request as it is remembered: in the slot of the subject that it was decided about.
type Request struct {
	Slot record.Slot
	ID   record.RequestID
}

// version is one that was replaced, or a deletion; kept says that collection leaves it.
type version struct {
	record.Record
	kept bool
}

// New returns a shelf with some records.
func New(records ...record.Record) *Shelf {
	s := &Shelf{
		Records: map[record.Key]record.Record{}, Documents: map[record.Key][]byte{}, Due: map[record.Key]time.Time{},
		Outcomes: map[Request]record.Outcome{}, replaced: map[record.Key][]version{},
	}
	for _, r := range records {
		s.Records[r.Key] = r
	}
	return s
}

// Get implements record.Reader.
func (s *Shelf) Get(key record.Key) (record.Record, bool, error) {
	r, ok := s.Records[key]
	return r, ok, nil
}

// Covers reports whether a view of one subject has any other too.
func (s *Shelf) Covers(record.Subject) bool { return s.OneShard }

// Scan implements record.Reader.
func (s *Shelf) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return s.ScanFrom(subject, table, "")
}

// ScanFrom implements record.Reader.
func (s *Shelf) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	return s.At(math.MaxUint64).ScanFrom(subject, table, from)
}

// History implements record.Reader.
func (s *Shelf) History(key record.Key) iter.Seq2[record.Record, error] {
	return s.At(math.MaxUint64).History(key)
}

// At returns the shelf as it was behind the mutation with an index.
func (s *Shelf) At(index uint64) record.Reader { return past{s, index} }

// Collect drops the replaced versions that no write said to keep.
func (s *Shelf) Collect() {
	for key, versions := range s.replaced {
		s.replaced[key] = slices.DeleteFunc(versions, func(v version) bool { return !v.kept })
	}
}

// Decide does what a leader does with a rule: it answers a known request with its outcome, which it
// returns, and makes the mutation of another.
func (s *Shelf) Decide(subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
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

// Apply makes a mutation, all of it or nothing. It does not look whether its request was decided before.
func (s *Shelf) Apply(m record.Mutation) error {
	// Through the log, where what is too large is refused, and what is kept gets bytes of its own.
	room := 4096 // for all but the bodies; without it the race detector has them allocated twice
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
	if err := s.refused(&m); err != nil {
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

// Put is Apply where a test ends with a mutation that is refused.
func (s *Shelf) Put(t interface {
	Helper()
	Fatal(...any)
}, m record.Mutation) {
	t.Helper()
	if err := s.Apply(m); err != nil {
		t.Fatal(err)
	}
}

// refused returns why a mutation cannot be made.
func (s *Shelf) refused(m *record.Mutation) error {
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
			return ErrTwice
		}
		written[w.Key] = true
		if s.Strict && !slices.ContainsFunc(m.Reads, func(r record.Read) bool { return r.Key == w.Key }) {
			return ErrUnread
		}
	}
	return nil
}

// past is a shelf as it was at an index. What it yields is collected at once: the shelf may change
// while a caller goes through it.
type past struct {
	*Shelf
	index uint64
}

// Get implements record.Reader.
func (p past) Get(key record.Key) (record.Record, bool, error) {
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
func (p past) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return p.ScanFrom(subject, table, "")
}

// ScanFrom implements record.Reader.
func (p past) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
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
func (p past) History(key record.Key) iter.Seq2[record.Record, error] {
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
