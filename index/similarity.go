package index

import "github.com/antzucaro/matchr"

// Similarity returns the Jaro-Winkler similarity of two folded values, from 0 to 1 (equal). It is most tolerant of
// differences at the end.
func Similarity(a, b string) float64 {
	if a == b {
		return 1
	}
	return matchr.JaroWinkler(a, b, false)
}

// maxEditBytes limits the length of compared values, so that the table fits on the stack.
const maxEditBytes = 64

// tooManyEdits represents any distance above 2.
const tooManyEdits = 3

// EditDistance returns the edit distance between two folded values, counting insertions, deletions, substitutions and adjacent
// transpositions. It returns 3 for any distance above 2, and for unequal values longer than 64 bytes. It compares
// bytes, since folded values are almost always ASCII.
func EditDistance(a, b string) int {
	if a == b {
		return 0
	}
	if max(len(a), len(b)) > maxEditBytes || max(len(a)-len(b), len(b)-len(a)) >= tooManyEdits {
		return tooManyEdits
	}
	// The optimal string alignment distance.
	var rows [3][maxEditBytes + 1]int
	before, last, row := &rows[0], &rows[1], &rows[2]
	for j := range len(b) + 1 {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		least := i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
			least = min(least, row[j])
		}
		if least >= tooManyEdits {
			return tooManyEdits
		}
		before, last, row = last, row, before
	}
	return min(last[len(b)], tooManyEdits)
}
