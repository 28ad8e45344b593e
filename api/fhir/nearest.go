package fhir

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Nearest returns up to three known names of which name may be a misspelling, closest first. The edit distance may be
// up to a third of its length.
func Nearest(name string, known []string) []string {
	const longest = 200 // bounds the work
	if len(name) > longest {
		return nil
	}
	distances := map[string]int{}
	for _, k := range known {
		if d := distance(strings.ToLower(name), strings.ToLower(k)); 3*d <= len(name) {
			distances[k] = d
		}
	}
	near := slices.SortedFunc(maps.Keys(distances), func(a, b string) int {
		return cmp.Or(cmp.Compare(distances[a], distances[b]), cmp.Compare(a, b))
	})
	return near[:min(len(near), 3)]
}

// distance returns the Levenshtein distance between a and b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before := row[0]
		row[0] = i + 1
		for j := range len(b) {
			changed := before
			if a[i] != b[j] {
				changed++
			}
			before = row[j+1]
			row[j+1] = min(changed, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
