package index

import (
	"math"
	"slices"
	"strings"
	"sync"

	segments "github.com/blevesearch/scorch_segment_api/v2"
	"github.com/blevesearch/vellum/levenshtein"
)

// lookup finds terms in the dictionary of a segment: those that start as head does, and of them
// those whose rest the automaton accepts. Names are near each other in a few terms of a hundred
// thousand, which a walk through the dictionary finds in less time than it takes to read one document.
type lookup struct {
	head      string
	word      string // what rest is near to
	edits     int
	automaton segments.Automaton // nil: every term of the head
}

// automata are the makers of automata that accept what Edits counts up to one and up to two for, and a
// little more: they count characters and not bytes.
var automata = sync.OnceValue(func() []*levenshtein.LevenshteinAutomatonBuilder {
	builders := make([]*levenshtein.LevenshteinAutomatonBuilder, tooManyEdits-1)
	for i := range builders {
		var err error
		if builders[i], err = levenshtein.NewLevenshteinAutomatonBuilder(uint8(i+1), true); err != nil {
			panic(err) // it depends on nothing but the two numbers
		}
	}
	return builders
})

// behind accepts what its automaton does, behind a head.
type behind struct {
	head string
	segments.Automaton
}

// strayed is the state of a term that does not have the head. Within the head a state is what is
// left of it, below 0.
const strayed = math.MinInt

// Start implements segments.Automaton.
func (b behind) Start() int { return -len(b.head) }

// Accept implements segments.Automaton.
func (b behind) Accept(state int, c byte) int {
	switch {
	case state >= 0:
		return b.Automaton.Accept(state, c)
	case state == strayed || b.head[len(b.head)+state] != c:
		return strayed
	case state == -1:
		return b.Automaton.Start()
	}
	return state + 1
}

// IsMatch implements segments.Automaton.
func (b behind) IsMatch(state int) bool { return state >= 0 && b.Automaton.IsMatch(state) }

// CanMatch implements segments.Automaton.
func (b behind) CanMatch(state int) bool {
	return state >= 0 && b.Automaton.CanMatch(state) || state < 0 && state != strayed
}

// WillAlwaysMatch implements segments.Automaton.
func (b behind) WillAlwaysMatch(state int) bool {
	return state >= 0 && b.Automaton.WillAlwaysMatch(state)
}

// found returns the requirement's terms in a segment; false when they are more than are worth it.
func (r requirement) found(dictionary segments.TermDictionary) (terms []string, ok bool, err error) {
	terms = slices.Clone(r.terms)
	for _, l := range r.lookups {
		head := []byte(l.head)
		for all := dictionary.AutomatonIterator(l.automaton, head, successor(head)); ; {
			entry, err := all.Next()
			if err != nil {
				return nil, false, err
			}
			if entry == nil {
				break
			}
			if terms = append(terms, strings.Clone(entry.Term)); len(terms) > maxAlternatives {
				return nil, false, nil
			}
		}
	}
	slices.Sort(terms)
	return slices.Compact(terms), true, nil
}
