package demographics

import (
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
}

// NewScreen returns a screen for the patients with the given search documents. It is not safe for concurrent use.
func NewScreen(documents []index.Document) matching.Screen {
	var all sketchList
	for i, d := range documents {
		all.sketches, all.positions = append(all.sketches, sketchOf(d)), append(all.positions, i)
	}
	return &screen{documents: documents, byGender: map[string]sketchList{"": all}}
}

func (s *screen) withGender(letter string) sketchList {
	list, known := s.byGender[letter]
	if !known {
		for i, sketch := range s.byGender[""].sketches {
			if sketch[sketchGivenSounds]&genderTag(letter) != 0 {
				list.sketches, list.positions = append(list.sketches, sketch), append(list.positions, i)
			}
		}
		s.byGender[letter] = list
	}
	return list
}

// Mark implements matching.Screen.
func (s *screen) Mark(self int, p matching.Probe, minScore float64, marked []bool) {
	placed := newMatcher(probeSearch(p, 1))
	list, mayMatch := s.withGender(placed.gender), placed.fuzzySieve().MayMatch
	for i := range list.sketches {
		if !mayMatch(&list.sketches[i]) {
			continue
		}
		other, m := list.positions[i], placed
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
