package engine

import (
	"math"
	"slices"
	"strings"
	"sync"

	segments "github.com/blevesearch/scorch_segment_api/v2"
	"github.com/blevesearch/vellum/levenshtein"

	"vertebra/index"
)

// lookup finds the terms in a segment's dictionary that start with head and whose remainder the automaton accepts. Only
// a few of some 100,000 names are close to a given one, and finding them is faster than reading one document.
type lookup struct {
	head      string
	automaton segments.Automaton // if nil, all terms with the prefix match
}

// requirement is an [index.Requirement] whose lookups can be run.
type requirement struct {
	terms   []string
	lookups []lookup
}

// automata returns the Levenshtein automaton builders for distances 1 and 2. They count characters rather than bytes,
// so they accept slightly more than [index.EditDistance] does.
var automata = sync.OnceValue(func() []*levenshtein.LevenshteinAutomatonBuilder {
	builders := make([]*levenshtein.LevenshteinAutomatonBuilder, index.TooManyEdits-1)
	for i := range builders {
		var err error
		if builders[i], err = levenshtein.NewLevenshteinAutomatonBuilder(uint8(i+1), true); err != nil {
			panic(err) // unreachable: the arguments are fixed
		}
	}
	return builders
})

// requirementsOf returns the requirements of each conjunction of a query.
func requirementsOf(q *index.Query) [][]requirement {
	conjunctions, built := make([][]requirement, len(q.Any)), automatonCache{}
	for i, all := range q.Any {
		for _, r := range q.Profile.Requirements(all) {
			needed := requirement{terms: r.Terms}
			for _, l := range r.Lookups {
				needed.lookups = append(needed.lookups, lookup{l.Head, built.automatonOf(l)})
			}
			conjunctions[i] = append(conjunctions[i], needed)
		}
	}
	return conjunctions
}

// automatonCache holds a query's automata, by lookups without a head. Building an automaton costs more than running it, so
// the lookups of one word in several fields and conjunctions share one.
type automatonCache map[index.Lookup]*levenshtein.DFA

// automatonOf returns the automaton of an approximate lookup, or nil if every term with its head is a candidate.
func (built automatonCache) automatonOf(l index.Lookup) segments.Automaton {
	if l.Edits == 0 {
		return nil
	}
	key := index.Lookup{Word: l.Word, Edits: l.Edits}
	if built[key] == nil {
		dfa, err := automata()[min(l.Edits, index.TooManyEdits-1)-1].BuildDfa(l.Word, uint8(l.Edits))
		if err != nil {
			return nil // the word is too long
		}
		built[key] = dfa
	}
	return prefixAutomaton{l.Head, built[key]}
}

// prefixAutomaton is an automaton that matches a literal prefix and then delegates to another.
type prefixAutomaton struct {
	head string
	segments.Automaton
}

// deadState is the dead state for a term without the prefix. Within the prefix, the state is the negated number of bytes
// remaining.
const deadState = math.MinInt

// Start implements segments.Automaton.
func (b prefixAutomaton) Start() int { return -len(b.head) }

// Accept implements segments.Automaton.
func (b prefixAutomaton) Accept(state int, c byte) int {
	switch {
	case state >= 0:
		return b.Automaton.Accept(state, c)
	case state == deadState || b.head[len(b.head)+state] != c:
		return deadState
	case state == -1:
		return b.Automaton.Start()
	}
	return state + 1
}

// IsMatch implements segments.Automaton.
func (b prefixAutomaton) IsMatch(state int) bool { return state >= 0 && b.Automaton.IsMatch(state) }

// CanMatch implements segments.Automaton.
func (b prefixAutomaton) CanMatch(state int) bool {
	return state >= 0 && b.Automaton.CanMatch(state) || state < 0 && state != deadState
}

// WillAlwaysMatch implements segments.Automaton.
func (b prefixAutomaton) WillAlwaysMatch(state int) bool {
	return state >= 0 && b.Automaton.WillAlwaysMatch(state)
}

// expand expands the requirement against a segment's dictionary. It returns false if there are more than MaxAlternatives
// terms.
func (r requirement) expand(dictionary segments.TermDictionary) (terms []string, ok bool, err error) {
	terms = slices.Clone(r.terms)
	for _, l := range r.lookups {
		head := []byte(l.head)
		for all := dictionary.AutomatonIterator(l.automaton, head, index.Successor(head)); ; {
			entry, err := all.Next()
			if err != nil {
				return nil, false, err
			}
			if entry == nil {
				break
			}
			if terms = append(terms, strings.Clone(entry.Term)); len(terms) > index.MaxAlternatives {
				return nil, false, nil
			}
		}
	}
	slices.Sort(terms)
	return slices.Compact(terms), true, nil
}
