package demographics

import (
	"slices"
	"strings"
)

// Users often search for part of a compound family name, or for a variant: Hart or Lowe for Hart-Lowe, Berg for van der
// Berg, Saint John for St John.
const (
	fitReordered = 0.86 // the same words, ignoring order and particles
	fitPart      = 0.74 // some of the words
)

// particles are prefixes of family names that do not count as a part.
var particles = strings.Fields(`a al ap bin bint da das de del della den der des di do dos du e el ibn la las le
	les los mac mc of ten ter und van vom von y zu zum zur`)

// partsOf returns the significant words of a folded family name, or nil if it is a single word.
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

// partFit scores two family names if the words of one are a subset of the other's.
func (a *fuzzyName) partFit(folded string) float64 {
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
