package mailboxes

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/txn"
	"vertebra/lab/property"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// Searches agree with a model although an earlier release has registered mailboxes without the index.
func TestWorkflowSearchAcrossAnUpgrade(t *testing.T) {
	property.Check(t, func(r *rapid.T) {
		shard, index, model := recordtest.New(), NewWorkflowIndex(), map[string]Address{}
		upgrade := rapid.IntRange(0, 12).Draw(r, "upgrade")
		for step := range 12 {
			m := Mailbox{ID: rapid.StringMatching(`[M-P]`).Draw(r, "id"), ODS: rapid.StringMatching(`[XY]`).Draw(r, "ods"),
				Password: "p", SharedKey: "k", Renamed: true,
				Receives: rapid.SliceOfN(rapid.StringMatching(`[AB*]`), 0, 2).Draw(r, "receives")}
			mutation, err := txn.Rule(RegistrySubject(m.ID), func(tx *txn.Tx) error { return Register(tx, m) })(shard)
			if step < upgrade && rapid.Bool().Draw(r, "earlier release") {
				mutation.Writes = slices.DeleteFunc(mutation.Writes, func(w record.Write) bool { return w.Key.Subject == workflowsSubject })
			}
			if err != nil || shard.Apply(mutation) != nil {
				r.Fatal("cannot register: ", err)
			}
			model[m.ID] = m.address()
			if step < upgrade || rapid.Bool().Draw(r, "unsearched") {
				continue
			}
			found, _, err := index.Search(t.Context(), shard, "A", "")
			var got []string
			for _, a := range found {
				got = append(got, a.ID)
			}
			slices.Sort(got)
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(id string) bool { return !model[id].Accepts("A") })
			if err != nil || !slices.Equal(got, want) {
				r.Fatalf("step %d: got %v, want %v: %v", step, got, want, err)
			}
		}
	})
}
