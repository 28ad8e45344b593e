package index

import (
	"math"
	"slices"
	"strings"
	"sync"

	segments "github.com/blevesearch/scorch_segment_api/v2"
	"github.com/blevesearch/vellum/levenshtein"
)

// lookup finds the terms in a segment's dictionary that start with head and whose remainder the automaton accepts. Only
// a few of some 100,000 names are close to a given one, and finding them is faster than reading one document.
type lookup struct {
	head      string
	word      string // the word to match approximately
	edits     int
	automaton segments.Automaton // set by addAutomata; if nil, all terms with the prefix match
}

// automata returns the Levenshtein automaton builders for distances 1 and 2. They count characters rather than bytes,
// so they accept slightly more than [EditDistance] does.
var automata = sync.OnceValue(func() []*levenshtein.LevenshteinAutomatonBuilder {
	builders := make([]*levenshtein.LevenshteinAutomatonBuilder, tooManyEdits-1)
	for i := range builders {
		var err error
		if builders[i], err = levenshtein.NewLevenshteinAutomatonBuilder(uint8(i+1), true); err != nil {
			panic(err) // unreachable: the arguments are fixed
		}
	}
	return builders
})

// addAutomata completes the approximate lookups of a query. Building an automaton costs more than running it, so the
// lookups of one word in several fields and conjunctions share one.
func addAutomata(conjunctions [][]requirement) {
	built := map[lookup]*levenshtein.DFA{}
	for _, r := range slices.Concat(conjunctions...) {
		for i := range r.lookups {
			l := &r.lookups[i]
			if l.edits == 0 {
				continue
			}
			key := lookup{word: l.word, edits: l.edits}
			if built[key] == nil {
				dfa, err := automata()[min(l.edits, tooManyEdits-1)-1].BuildDfa(l.word, uint8(l.edits))
				if err != nil {
					continue // the word is too long, so every word is a candidate
				}
				built[key] = dfa
			}
			l.automaton = prefixAutomaton{l.head, built[key]}
		}
	}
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

// expand expands the requirement against a segment's dictionary. It returns false if there are more than maxAlternatives
// terms.
func (r requirement) expand(dictionary segments.TermDictionary) (terms []string, ok bool, err error) {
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
