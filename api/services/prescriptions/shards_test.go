package prescriptions

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"pgregory.net/rapid"

	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// shelf is a cluster of one shard: it holds what is decided to more than storage does, rings
// timers as the leader does, and finds by the documents that were written.
type shelf struct {
	*recordtest.Shelf
	t      rapid.TB
	now    time.Time
	random *rand.Rand
	writes int
	serial int // of the ids that tests make
	// before, where it is set, is asked before each decision: an error is what the caller
	// gets instead; after, after it was made: the answer is lost.
	before, after func(subject record.Subject) error
	// searches counts them.
	searches int
	// together is the most that was to be done at once.
	together int
	// told are the events that were written.
	told []record.Event
}

func newShelf(t rapid.TB) *shelf {
	return &shelf{Shelf: recordtest.New(), t: t, now: time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC), random: rand.New(rand.NewPCG(1, 2))}
}

func (s *shelf) View(_ context.Context, _ record.Subject, look func(record.Reader) error) error {
	return look(s)
}

func (s *shelf) Decide(_ context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
	if s.before != nil {
		if err := s.before(subject); err != nil {
			return nil, err
		}
	}
	if o, known := s.Outcomes[recordtest.Request{Slot: subject.Slot(), ID: request}]; known {
		return &o, nil
	}
	m, err := rule(s)
	if err != nil || m.IsZero() {
		return nil, err
	}
	s.apply(&m, subject)
	if s.after != nil {
		return nil, s.after(subject)
	}
	return nil, nil
}

func (s *shelf) Together(a, b record.Subject) bool { return s.Covers(a) && s.Covers(b) }

// apply makes a mutation about a subject.
func (s *shelf) apply(m *record.Mutation, subject record.Subject) {
	s.writes++
	for _, w := range m.Writes {
		read := slices.ContainsFunc(m.Reads, func(r record.Read) bool { return r.Key == w.Key })
		if !read && w.Key.Table == record.Prescriptions && w.Version != 0 {
			s.t.Fatal("a prescription is written without condition")
		}
	}
	m.Subject = subject
	s.Put(s.t, *m)
	s.told = append(s.told, m.Events...)
}

func (s *shelf) Search(_ context.Context, q *index.Query) (of []string, more bool, err error) {
	s.searches++
	remade, err := MakeReady(q.Args)
	if err != nil {
		return nil, false, err
	}
	for _, d := range s.Documents {
		if m, ok := q.Check(d); ok && q.Matches(d) && remade.Matches(d) {
			of = append(of, m.Of)
		}
	}
	slices.Sort(of)
	s.random.Shuffle(len(of), func(i, j int) { of[i], of[j] = of[j], of[i] })
	return of[:min(len(of), q.Limit+1)], len(of) > q.Limit, nil
}

func (s *shelf) Each(ctx context.Context, n int, do func(context.Context, int) error) error {
	s.together = max(s.together, n)
	for i := range n {
		if err := do(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// errBusy is a failure after which nothing has changed.
var errBusy = errors.New("busy")

func (s *shelf) Unchanged(err error) bool { return errors.Is(err, errBusy) }

func (s *shelf) Wait(_ context.Context, d time.Duration) error {
	s.now = s.now.Add(d)
	return nil
}

func (s *shelf) Now() time.Time    { return s.now }
func (s *shelf) Random() io.Reader { return randomReader{s.random} }

type randomReader struct{ *rand.Rand }

func (r randomReader) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return len(b), nil
}

// pass moves the clock and rings what is due by then, in order.
func (s *shelf) pass(d time.Duration) {
	s.now = s.now.Add(d)
	for range 10_000 {
		var key record.Key
		var first time.Time
		for k, at := range s.Due {
			if !at.After(s.now) && (first.IsZero() || at.Before(first)) {
				key, first = k, at
			}
		}
		if first.IsZero() {
			return
		}
		m, err := Due(s, key, s.now)
		if err != nil || m.IsZero() {
			s.t.Fatalf("a timer came to nothing: %v", err)
		}
		if rec, ok := s.Records[key]; ok && len(m.Reads) == 0 {
			m.Reads = append(m.Reads, record.Read{Key: key, Version: rec.Version})
		}
		s.apply(&m, key.Subject)
		if at, still := s.Due[key]; still && !at.After(first) {
			s.t.Fatalf("a timer of %s that fired is due again at %s", first, at)
		}
	}
	s.t.Fatal("timers without end")
}
