package prescriptions

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// fakeShards implements Shards with one fake shard. It also checks preconditions, fires timers and searches documents.
type fakeShards struct {
	*recordtest.FakeShard
	t      rapid.TB
	now    time.Time
	random *rand.Rand
	writes int
	serial int // for generated IDs
	// If set, before can fail a transaction before it runs, and after can lose its response.
	before, after func(subject record.Subject) error
	searches      int
	// together is the largest n passed to Each.
	together int
	// events holds the emitted events.
	events []record.Event
}

func newFakeShards(t rapid.TB) *fakeShards {
	return &fakeShards{FakeShard: recordtest.New(), t: t, now: time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC), random: rand.New(rand.NewPCG(1, 2))}
}

func (s *fakeShards) View(_ context.Context, _ record.Subject, look func(record.Reader) error) error {
	return look(s)
}

func (s *fakeShards) UpdateOnce(_ context.Context, subject record.Subject, request record.RequestID, fn txn.Func) (*record.Outcome, error) {
	if s.before != nil {
		if err := s.before(subject); err != nil {
			return nil, err
		}
	}
	if o, known := s.Outcomes[recordtest.Request{Slot: subject.Slot(), ID: request}]; known {
		return &o, nil
	}
	m, err := txn.Run(s, subject, fn)
	if err != nil || m.IsZero() {
		return nil, err
	}
	s.apply(&m, subject)
	if s.after != nil {
		return nil, s.after(subject)
	}
	return nil, nil
}

func (s *fakeShards) SameShard(a, b record.Subject) bool { return s.Covers(a) && s.Covers(b) }

// apply checks and applies a mutation.
func (s *fakeShards) apply(m *record.Mutation, subject record.Subject) {
	s.writes++
	for _, w := range m.Writes {
		read := false
		for _, r := range m.Reads {
			read = read || r.Key == w.Key
		}
		if !read && w.Key.Table == record.Prescriptions && w.Version != 0 {
			s.t.Fatal("a prescription is written without condition")
		}
	}
	m.Subject = subject
	s.MustApply(s.t, *m)
	s.events = append(s.events, m.Events...)
}

func (s *fakeShards) Search(_ context.Context, q *index.Query) (service.SearchResult, error) {
	var of []index.Match
	s.searches++
	remade, err := MakeReady(q.Args)
	if err != nil {
		return service.SearchResult{}, err
	}
	for _, d := range s.Documents {
		if m, ok := q.Check(d); ok && q.Matches(d) && remade.Matches(d) {
			of = append(of, m)
		}
	}
	slices.SortFunc(of, func(a, b index.Match) int { return strings.Compare(a.Subject, b.Subject) })
	s.random.Shuffle(len(of), func(i, j int) { of[i], of[j] = of[j], of[i] })
	return service.SearchResult{Matches: of[:min(len(of), q.Limit+1)], TooMany: len(of) > q.Limit}, nil
}

func (s *fakeShards) Each(ctx context.Context, n int, do func(context.Context, int) error) error {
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

func (s *fakeShards) IsRetryable(err error) bool { return errors.Is(err, errBusy) }

func (s *fakeShards) RunProcedure(ctx context.Context, p alias.Procedure) error {
	for step, more := p.Next(s.now); more; step, more = p.Next(s.now) {
		s.now = s.now.Add(step.Wait)
		p.OnResult(s.UpdateOnce(ctx, step.Subject, step.Request, step.Func))
	}
	return nil
}

// stopAll is the transaction function for the patient's death.
func (s *fakeShards) stopAll(tx *txn.Tx) error {
	_, err := StopAtDeath(tx, s.now)
	return err
}

func (s *fakeShards) Now() time.Time    { return s.now }
func (s *fakeShards) Random() io.Reader { return randomReader{s.random} }

type randomReader struct{ *rand.Rand }

func (r randomReader) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return len(b), nil
}

// pass advances the clock, and fires the due timers in order.
func (s *fakeShards) pass(d time.Duration) {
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
		m, err := service.Timer(Due).Rule(s, key, s.now)
		if err != nil || m.IsZero() {
			s.t.Fatalf("a timer came to nothing: %v", err)
		}
		s.apply(&m, key.Subject)
		if at, still := s.Due[key]; still && !at.After(first) {
			s.t.Fatalf("a timer of %s that fired is due again at %s", first, at)
		}
	}
	s.t.Fatal("timers without end")
}
