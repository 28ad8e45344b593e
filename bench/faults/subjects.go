package faults

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// maxOpen is the number of ambiguous writes at which a patient is retired, because more are too expensive to check.
const maxOpen = 4

// subjects holds all patients of a run. Only the few in hot are in use.
type subjects struct {
	mu  sync.Mutex
	all []*Subject
	hot []*Subject
}

// add brings a patient into use, and retires the oldest if there are then more than wanted.
func (p *subjects) add(s *Subject, wanted int, now time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.ordinal, s.born = len(p.all), now
	p.all = append(p.all, s)
	p.hot = append(p.hot, s)
	if len(p.hot) <= wanted {
		return
	}
	p.hot[0].retire(now)
	p.hot = slices.Clone(p.hot[1:])
}

// pick returns a random patient in use, or nil.
func (p *subjects) pick(dice *rand.Rand) *Subject {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.hot) == 0 {
		return nil
	}
	return p.hot[dice.IntN(len(p.hot))]
}

// list returns all patients of the run. The caller must not modify the slice.
func (p *subjects) list() []*Subject {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all
}

// dropExhausted retires the patients with too many open writes, and returns their number.
func (p *subjects) dropExhausted(now time.Duration) (dropped int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hot = slices.DeleteFunc(slices.Clone(p.hot), func(s *Subject) bool {
		tired := s.exhausted()
		if tired {
			s.retire(now)
			dropped++
		}
		return tired
	})
	return dropped
}

func (s *Subject) exhausted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open >= maxOpen
}

func (s *Subject) retire(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = now
}

// NameGenerator generates unique names. It is safe for concurrent use.
type NameGenerator struct {
	mu    sync.Mutex
	rng   *rand.Rand
	count uint64
}

// NewNameGenerator returns a generator whose names are determined by seed.
func NewNameGenerator(seed uint64) *NameGenerator {
	return &NameGenerator{rng: rand.New(rand.NewPCG(seed, 1))}
}

// Name returns six random letters, which separate runs against one cluster, followed by a counter in letters, which
// makes the name unique within the run.
func (c *NameGenerator) Name() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count++
	const letters = "aeioubdfgklmnprstvz"
	name := []byte{"BDFGKLMNPRSTV"[c.rng.IntN(13)]}
	for range 5 {
		name = append(name, letters[c.rng.IntN(len(letters))])
	}
	for n := c.count; n > 0; n /= uint64(len(letters)) {
		name = append(name, letters[n%uint64(len(letters))])
	}
	return string(name)
}

func (c *NameGenerator) birthDate() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Date(1950, 1, 1+c.rng.IntN(20_000), 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
}

// Subjects returns all patients of the workload. The caller must not modify the slice.
func (l *Workload) Subjects() []*Subject { return l.subjects.list() }
