package archive_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// Two copies of a log ship different blocks with the same key and the same last second. Whether those are sealed together
// or apart, both stay readable, and neither counts as forged.
func TestBlocksFromTwoCopiesOfALogAreGenuine(t *testing.T) {
	for _, steps := range []int{0, 7, 8} {
		t.Run(fmt.Sprint(10*steps, " minutes apart"), func(t *testing.T) {
			r := newSealedRig(t)
			r.ship(1, time.Second)
			r.pass(0)
			r.over.Time = r.over.Time.Truncate(time.Hour).Add(time.Hour)
			at, person := r.over.Time, homePatient(1)
			var want []string
			shipCopy := func() {
				s, entry := openShipper(t, r.over, t.TempDir(), "n2@cd"), variedAccess(r.rng, at, person)
				check(t, s.Log.Append(entry))
				must(s.Round(t.Context()))
				want = append(want, entry.Request)
			}
			wait := func(steps int) {
				for range steps {
					r.over.Time = r.over.Time.Add(10 * time.Minute)
					r.fire(r.indexer.Due, audit.IndexKey(home))
					r.fire(r.keeper.Due, record.Key{Subject: home, Table: record.AuditChains, Rest: "seal"})
					if findings := r.report().Findings; len(findings) > 0 {
						t.Fatalf("after %v: %q", r.over.Time.Sub(at), findings)
					}
				}
			}
			shipCopy()
			wait(steps)
			shipCopy()
			wait(36)
			if unsealed := r.report().Unsealed.Entries; unsealed > 0 {
				t.Fatalf("%d entries are not sealed", unsealed)
			}
			slices.Sort(want)
			got, err := r.accessRecord(t.Context(), person)
			check(t, err)
			if !slices.Equal(got, want) {
				t.Errorf("the patient's record has %q, want %q", got, want)
			}
			exported, err := r.export(t.Context(), audit.Query{Person: person})
			check(t, err)
			if len(exported) != len(want) {
				t.Errorf("the export has %d entries, want %d", len(exported), len(want))
			}
		})
	}
}
