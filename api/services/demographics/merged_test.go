package demographics_test

import (
	"fmt"
	"slices"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/services/demographics"
)

// TestNoteMerge checks that a number is listed once, that loads respect the limit, and that the backfill exceeds it
// detectably.
func TestNoteMerge(t *testing.T) {
	s := newShelf()
	note := func(old fhir.Number) {
		t.Helper()
		m, err := runNoteMerge(s, old, retained)
		if err != nil || !m.IsZero() && !s.apply(m) {
			t.Fatal(err)
		}
	}
	var numbers []fhir.Number
	for i := 999_000_100; len(numbers) < people.MaxMerged+3; i++ {
		if n, ok := fhir.NumberFor(fmt.Sprint(i)); ok {
			numbers = append(numbers, n)
		}
	}
	for i, n := range numbers {
		seed, err := demographics.ParseSeed([]byte(resident{number: string(n), names: named("usual", "X"), birth: "2000-01-01", pds: `{"supersededBy":"` + retained + `"}`}.seed()))
		if err != nil {
			t.Fatal(diagnostics(err))
		}
		if into, merges := seed.Merges(); into != retained || !merges {
			t.Fatal(into, merges)
		}
		if _, err := runSeedNote(s, seed, retained); (err != nil) != (i >= people.MaxMerged) {
			t.Errorf("load %d: %v", i, diagnostics(err))
		}
		note(n)
		note(n)
		if _, err := runSeedNote(s, seed, retained); (err != nil) != (i > people.MaxMerged) {
			t.Errorf("load %d, again: %v", i, diagnostics(err))
		}
	}
	noted, err := people.MergeListOf(s, retained)
	if err != nil || !slices.Equal(noted.Numbers, numbers[:people.MaxMerged+1]) {
		t.Errorf("%d are noted, want %d: %v", len(noted.Numbers), people.MaxMerged+1, err)
	}
	if noted, err := people.MergeListOf(s, jane); err != nil || len(noted.Numbers) != 0 {
		t.Error("of whom nobody was merged into:", noted.Numbers, err)
	}
}
