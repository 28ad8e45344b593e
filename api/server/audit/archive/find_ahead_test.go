package archive_test

import (
	"testing"
	"time"

	"vertebra/api/server/audit"
)

// A query that reaches into the future finds an entry of a clock that was far ahead, also once the home has an index.
func TestAnEntryFromAClockThatWasAheadIsFound(t *testing.T) {
	r := newSealedRig(t)
	r.ship(1, time.Second)
	r.pass(0)
	check(t, r.shipper.Log.Append(variedAccess(r.rng, r.over.Time.Add(90*time.Minute), homePatient(0))))
	must(r.shipper.Round(t.Context()))
	q := audit.Query{Person: homePatient(0), From: r.over.Time.Add(-day), To: r.over.Time.Add(day)}
	if found := must(r.export(t.Context(), q)); len(found) != 2 {
		t.Errorf("found %q, want 2 entries", found)
	}
}
