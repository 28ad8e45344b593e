package demographics

import (
	"math"
	"math/bits"

	"vertebra/index"
)

// blockSketches is the number of sketches in a sketchBlock.
const blockSketches = 64

// sketchBlock holds sketches transposed, so that one operation tests them all: bit i of block[w][b] is bit b of word w in
// sketch i. That pays where each of thousands of patients is compared with all the others.
type sketchBlock [len(index.Sketch{})][64]uint64

// set stores sketch i.
func (b *sketchBlock) set(i int, s index.Sketch) {
	for w, word := range s {
		for ; word != 0; word &= word - 1 {
			b[w][bits.TrailingZeros64(word)] |= 1 << i
		}
	}
}

// candidates returns a bit for each sketch of a block that mayMatch accepts, and for a few others.
func (t *sketchTest) candidates(b *sketchBlock) uint64 {
	if t.family.spellings == nil {
		return math.MaxUint64
	}
	return t.family.passing(&b[sketchFamilySounds], &b[sketchFamilyLetters]) |
		t.family.passing(&b[sketchGivenSounds], &b[sketchGivenLetters])
}

// passing returns the results of passes for two words of a block.
func (t *nameTest) passing(sounds, letters *[64]uint64) (passed uint64) {
	for _, code := range t.sounds {
		all := uint64(math.MaxUint64)
		for ; code != 0; code &= code - 1 {
			all &= sounds[bits.TrailingZeros64(code)%64]
		}
		passed |= all
	}
	for _, s := range t.spellings {
		edits := s.edits[0]&1 + s.edits[1]&1
		for lane := uint64(allLetters); lane&severalSpellings == 0; lane <<= laneWidth {
			near := ^countsAbove(letters, s.wanted&lane, math.MaxUint64, edits) &^ passed
			if near == 0 {
				continue
			}
			surplus := countsAbove(letters, s.unwanted&lane, 0, edits)
			if lane == lastLane {
				surplus &^= letters[bits.TrailingZeros64(severalSpellings)]
			}
			passed |= near &^ surplus
		}
	}
	return passed
}

// countsAbove returns the sketches in which more than limit of the selected bits differ from expected. The limit is at
// most 2.
func countsAbove(word *[64]uint64, selected, expected, limit uint64) uint64 {
	var one, two, three uint64
	for ; selected != 0; selected &= selected - 1 {
		differs := word[bits.TrailingZeros64(selected)%64] ^ expected
		one, two, three = one|differs, two|one&differs, three|two&differs
	}
	return [...]uint64{one, two, three}[limit]
}
