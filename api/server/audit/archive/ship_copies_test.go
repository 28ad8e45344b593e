package archive_test

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"vertebra/api/server/audit"
	"vertebra/api/server/audit/archive"
	"vertebra/storage/record"
)

// Two copies of a log ship different blocks with the same key and the same last second. Whether those are sealed together
// or apart, both stay readable, and neither counts as forged.
func TestBlocksFromTwoCopiesOfALogAreGenuine(t *testing.T) {
	for _, steps := range []int{0, 7, 8, 12, 18} {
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

// A reverted directory has entries that its original has since shipped, in a block with later ones.
func TestARevertedLogRepeatsNoEntry(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		t.Run(fmt.Sprint("sealed: ", sealed), func(t *testing.T) {
			r := newSealedRig(t)
			r.ship(1, time.Second)
			r.pass(0)
			dir, saved, person := t.TempDir(), t.TempDir(), homePatient(1)
			var want []string
			access := func(s *archive.Shipper) {
				r.over.Time = r.over.Time.Add(time.Second)
				entry := variedAccess(r.rng, r.over.Time, person)
				check(t, s.Log.Append(entry))
				want = append(want, entry.Request)
			}
			original := openShipper(t, r.over, dir, "n2@cd")
			access(original)
			check(t, os.CopyFS(saved, os.DirFS(dir)))
			access(original)
			must(original.Round(t.Context()))
			reverted := openShipper(t, r.over, saved, "n2@cd")
			if sealed {
				r.pass(6 * time.Hour)
			}
			access(reverted)
			must(reverted.Round(t.Context()))
			r.pass(6 * time.Hour)

			slices.Sort(want)
			if got := must(r.accessRecord(t.Context(), person)); !slices.Equal(got, want) {
				t.Errorf("the patient's record has %q, want %q", got, want)
			}
			if findings := r.report().Findings; len(findings) > 0 {
				t.Error(findings)
			}
		})
	}
}
