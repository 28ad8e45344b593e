package demographics

import (
	"slices"
	"strings"
)

// A family name of several words is often asked for by one of them, or by the same in another order:
// Hart or Lowe for Hart-Lowe, Berg for van der Berg, Saint John for St John.
const (
	fitReordered = 0.86 // the same words but for their order and for particles
	fitPart      = 0.74 // a part in full
)

// particles are words that stand before a family name and are none by themselves here.
var particles = strings.Fields(`a al ap bin bint da das de del della den der des di do dos du e el ibn la las le
	les los mac mc of ten ter und van vom von y zu zum zur`)

// partsOf returns the words of a folded family name by which it may be known in part; nil for a name of
// one word.
func partsOf(folded string) []string {
	if !strings.Contains(folded, " ") {
		return nil
	}
	var parts []string
	for word := range strings.FieldsSeq(folded) {
		if word == "st" {
			word = "saint"
		}
		if !slices.Contains(particles, word) && !slices.Contains(parts, word) {
			parts = append(parts, word)
		}
	}
	return parts
}

// partFit compares family names one of which may be a part of the other.
func (a *sounded) partFit(folded string) float64 {
	recorded := partsOf(folded)
	if len(a.parts)+len(recorded) == 0 {
		return 0
	}
	asked := a.parts
	if len(asked) == 0 {
		asked = []string{a.fold}
	}
	if len(recorded) == 0 {
		recorded = []string{folded}
	}
	fewer, more := asked, recorded
	if len(more) < len(fewer) {
		fewer, more = more, fewer
	}
	for _, word := range fewer {
		if word == "saint" && len(fewer) == 1 || !slices.Contains(more, word) {
			return 0
		}
	}
	if len(fewer) == len(more) {
		return fitReordered
	}
	return fitPart
}
