package index

// Winkler's adjustment raises a similarity above boostAbove by prefixWeight of the remainder, for each of the first
// maxPrefix characters that agree. A digit ends the prefix.
const (
	boostAbove   = 0.7
	prefixWeight = 0.1
	maxPrefix    = 4
)

// Similarity returns the Jaro-Winkler similarity of two folded values, from 0 to 1 (equal). It is most tolerant of
// differences at the end.
func Similarity(a, b string) float64 {
	if a == b {
		return 1
	}
	x, y := []rune(a), []rune(b)
	score := jaro(x, y)
	if score <= boostAbove {
		return score
	}
	prefix := 0
	for prefix < min(maxPrefix, len(x), len(y)) && x[prefix] == y[prefix] && (x[prefix] < '0' || x[prefix] > '9') {
		prefix++
	}
	return score + float64(prefix)*prefixWeight*(1-score)
}

// jaro returns the Jaro similarity. It pairs equal characters that are near each other, and averages the share of each
// value that is paired and the share of the pairs that are in order.
func jaro(x, y []rune) float64 {
	reach := max(max(len(x), len(y))/2-1, 0)
	paired := make([]bool, len(y))
	common := make([]rune, 0, 32) // the paired characters, in the order of x
	for i, r := range x {
		for j := max(i-reach, 0); j < min(i+reach+1, len(y)); j++ {
			if y[j] == r && !paired[j] {
				paired[j] = true
				common = append(common, r)
				break
			}
		}
	}
	if len(common) == 0 {
		return 0
	}
	pairs, misplaced := 0, 0
	for j, r := range y {
		if !paired[j] {
			continue
		}
		if r != common[pairs] {
			misplaced++
		}
		pairs++
	}
	n := float64(pairs)
	return (n/float64(len(x)) + n/float64(len(y)) + float64(pairs-misplaced/2)/n) / 3
}

// maxEditBytes limits the length of compared values, so that the table fits on the stack.
const maxEditBytes = 64

// TooManyEdits represents any distance above 2.
const TooManyEdits = 3

// EditDistance returns the edit distance between two folded values, counting insertions, deletions, substitutions and adjacent
// transpositions. It returns 3 for any distance above 2, and for unequal values longer than 64 bytes. It compares
// bytes, since folded values are almost always ASCII.
func EditDistance(a, b string) int {
	if a == b {
		return 0
	}
	if max(len(a), len(b)) > maxEditBytes || max(len(a)-len(b), len(b)-len(a)) >= TooManyEdits {
		return TooManyEdits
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
		if least >= TooManyEdits {
			return TooManyEdits
		}
		before, last, row = last, row, before
	}
	return min(last[len(b)], TooManyEdits)
}
