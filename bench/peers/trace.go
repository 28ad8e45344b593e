package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"

	"vertebra/bench"
)

// shape is a search that is compared: one of the product's own bench, or a variant.
type shape struct {
	bench.Workload
	name string
	// trigrams: PostgreSQL is asked by trigrams and given name alone.
	trigrams bool
}

// shapeTrigrams is trace-typo with PostgreSQL ignoring the birth date, which FHIR requires. PostgreSQL may therefore
// return more patients.
const shapeTrigrams = "trace-typo-trigrams"

// traceShapes are the searches of these names that are compared; all for none.
func traceShapes(names []string) (shapes []shape, err error) {
	if len(names) == 0 {
		names = []string{"trace-exact", "trace-prefix", "trace-year", "trace-wildcard", "trace-postcode",
			"trace-sound", "trace-typo", "trace-transposed", shapeTrigrams}
	}
	for _, name := range names {
		s := shape{name: name, trigrams: name == shapeTrigrams}
		if s.trigrams {
			name = "trace-typo"
		}
		found, err := bench.Select([]string{name})
		if err != nil {
			return nil, err
		}
		s.Workload = found[0]
		shapes = append(shapes, s)
	}
	return shapes, nil
}

// draw returns a search and the NHS number that it should find.
func (d data) draw(s shape, r *rand.Rand) (number string, query url.Values, err error) {
	for range 1000 {
		i := r.IntN(d.sought())
		person := d.persons[i]
		person.Given = person.Given[:1] // as it is stored
		if query, ok := s.Trace(person, r); ok {
			return d.keys[i], query, nil
		}
	}
	return "", nil, fmt.Errorf("%s suits no patient: use more patients", s.name)
}

// asked adapts a query to a system.
func (s shape) asked(of system, query url.Values) url.Values {
	switch of.(type) {
	case *postgres, *postgresHTTP:
		if s.trigrams {
			query.Set(byTrigramsOnly, "")
		}
	}
	return query
}

var errNotFound = errors.New("a search did not find its patient")

// traceAskers returns clients for the current shape. Only Vertebra's results are checked here; agree checks the peers'.
func (c *comparison) traceAskers(ctx context.Context, s system) (askers []asker, closeAll func(), err error) {
	t, ok := s.(tracer)
	if !ok {
		return nil, nil, fmt.Errorf("%s cannot search by name", s.name())
	}
	clients, closeAll, err := t.tracers(ctx, c.settings.Clients, c.settings.through)
	_, ours := s.(*vertebra)
	draw := c.data.draw
	if _, replays := s.(*floor); replays {
		draw = func(s shape, r *rand.Rand) (string, url.Values, error) {
			return c.replayedSearch(s, r.IntN(replayedSearches))
		}
	}
	for _, one := range clients {
		askers = append(askers, func(ctx context.Context, r *rand.Rand) error {
			number, query, err := draw(c.settings.shape, r)
			if err != nil {
				return err
			}
			found, err := one.trace(ctx, c.settings.shape.asked(s, query))
			switch {
			case errors.Is(err, errTooMany):
				return nil
			case err == nil && ours && !c.settings.shape.isMistaken() && !slices.Contains(found, number):
				return errNotFound
			}
			return err
		})
	}
	return askers, closeAll, err
}

// isMistaken reports whether the search has a deliberate misspelling, and so may miss the patient.
func (s shape) isMistaken() bool {
	return strings.HasPrefix(s.Name, "trace-typo") || s.Name == "trace-sound"
}

// agreement is how often two systems found the same people.
type agreement struct {
	Shape   string  `json:"shape"`
	Through through `json:"through"`
	Peer    string  `json:"peer"`
	Asked   int     `json:"asked"`
	Same    int     `json:"same"`
	// MissedByPeer and MissedByUs count the searches in which only the other system found the intended patient.
	MissedByPeer int `json:"missed_by_peer"`
	MissedByUs   int `json:"missed_by_vertebra"`
	// MoreByPeer and MoreByUs count the searches in which that system returned additional patients.
	MoreByPeer int `json:"more_by_peer"`
	MoreByUs   int `json:"more_by_vertebra"`
	// TooMany counts the searches for which both systems had too many matches.
	TooMany int `json:"too_many"`
}

// agreeing is how many searches of a shape are compared.
const agreeing = 200

// agree sends the same searches to both systems and compares the results.
func (c *comparison) agree(ctx context.Context, ours, peer system) (a agreement, err error) {
	a = agreement{Shape: c.settings.shape.name, Through: c.settings.through, Peer: peer.name()}
	var sides [2]traceClient
	for i, s := range []system{ours, peer} {
		clients, closeAll, err := s.(tracer).tracers(ctx, 1, c.settings.through)
		if err != nil {
			return a, err
		}
		defer closeAll()
		sides[i] = clients[0]
	}
	random := rand.New(rand.NewPCG(c.settings.Seed, 1))
	for range agreeing {
		number, query, err := c.data.draw(c.settings.shape, random)
		if err != nil {
			return a, err
		}
		var found [2][]string
		var many [2]bool
		for i, side := range sides {
			found[i], err = side.trace(ctx, c.settings.shape.asked([]system{ours, peer}[i], query))
			if many[i] = errors.Is(err, errTooMany); err != nil && !many[i] {
				return a, err
			}
			slices.Sort(found[i])
		}
		a.count(number, found, many)
	}
	return a, nil
}

func (a *agreement) count(number string, found [2][]string, many [2]bool) {
	a.Asked++
	if many[0] && many[1] {
		a.TooMany++
	}
	if many[0] == many[1] && slices.Equal(found[0], found[1]) {
		a.Same++
	}
	more := func(i int) bool {
		return slices.ContainsFunc(found[i], func(n string) bool { return n != number && !many[1-i] && !slices.Contains(found[1-i], n) })
	}
	if more(0) {
		a.MoreByUs++
	}
	if more(1) {
		a.MoreByPeer++
	}
	has := func(i int) bool { return many[i] || slices.Contains(found[i], number) }
	switch {
	case has(0) && !has(1):
		a.MissedByPeer++
	case has(1) && !has(0):
		a.MissedByUs++
	}
}

func (a agreement) String() string {
	return fmt.Sprintf("%s through %s, %d searches of both: the same people %d (too many both %d), missed by %s %d, by vertebra %d, others beside by %s %d, by vertebra %d",
		strings.TrimPrefix(a.Shape, "trace-"), a.Through, a.Asked, a.Same, a.TooMany, a.Peer, a.MissedByPeer, a.MissedByUs, a.Peer, a.MoreByPeer, a.MoreByUs)
}
