package demographics

import (
	"iter"
	"math/bits"

	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/index"
)

// screen implements matching.Screen.
type screen struct {
	documents []index.Document
	// byGender caches the patients that a search with a gender's letter, or with none, can match.
	byGender map[string]sketchList
}

type sketchList struct {
	sketches  []index.Sketch
	positions []int // in screen.documents
	blocks    []sketchBlock
}

func (l *sketchList) add(s index.Sketch, position int) {
	i := len(l.sketches)
	if i%blockSketches == 0 {
		l.blocks = append(l.blocks, sketchBlock{})
	}
	l.blocks[i/blockSketches].set(i%blockSketches, s)
	l.sketches, l.positions = append(l.sketches, s), append(l.positions, position)
}

// passing yields the positions of the sketches that t accepts.
func (l sketchList) passing(t *sketchTest) iter.Seq[int] {
	return func(yield func(int) bool) {
		for b := range l.blocks {
			for found := t.candidates(&l.blocks[b]); found != 0; found &= found - 1 {
				i := b*blockSketches + bits.TrailingZeros64(found)
				if i < len(l.sketches) && t.mayMatch(&l.sketches[i]) && !yield(l.positions[i]) {
					return
				}
			}
		}
	}
}

// NewScreen returns a screen for the patients with the given search documents. It is not safe for concurrent use.
func NewScreen(documents []index.Document) matching.Screen {
	var all sketchList
	for i, d := range documents {
		all.add(sketchOf(d), i)
	}
	return &screen{documents: documents, byGender: map[string]sketchList{"": all}}
}

func (s *screen) withGender(letter string) sketchList {
	list, known := s.byGender[letter]
	if !known {
		for i, sketch := range s.byGender[""].sketches {
			if sketch[sketchGivenSounds]&genderTag(letter) != 0 {
				list.add(sketch, i)
			}
		}
		s.byGender[letter] = list
	}
	return list
}

// Mark implements matching.Screen.
func (s *screen) Mark(self int, p matching.Probe, minScore float64, marked []bool) {
	placed := newMatcher(probeSearch(p, 1))
	for other := range s.withGender(placed.gender).passing(placed.fuzzyTest()) {
		m := placed
		if other == self || marked[self] && marked[other] {
			continue
		}
		if documentSecurity(s.documents[other]) != people.Unrestricted {
			p.Postcode = ""
			m = newMatcher(probeSearch(p, 1))
		}
		if match, ok := m.scored(s.documents[other]); ok && match.Score >= minScore {
			marked[self], marked[other] = true, true
		}
	}
}
