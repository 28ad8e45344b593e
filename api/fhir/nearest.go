package fhir

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Nearest returns at most three of the known names that a name may be a typing mistake for, the nearest first: a third
// of its letters may be wrong.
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

// distance is how many letters have to be put in, left out or changed to make b of a.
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
