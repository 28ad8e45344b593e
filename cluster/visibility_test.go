package cluster_test

import (
	"testing"

	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// The visible index must not advance between committing a batch and notifying its consumers, even if an election or a
// leader's announcement arrives just then.
func TestVisibilityWaitsForConsumers(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		Update(t, n, "s1", record.RequestID{}, Put("s1", "ann", "leeds"))
		r := n.Table().ShardOf("s1").Local()
		resume := r.StallApply()
		done := make(chan error, 1)
		go func() {
			_, err := n.Update(t.Context(), "s1", record.RequestID{}, Put("s1", "ann", "hull"))
			done <- err
		}()
		Until(t, "applied", func() bool { return r.State.AppliedIndex() > r.FedIndex() })
		r.Announce(r.State.AppliedIndex())
		r.AdvanceVisible()
		visible, fed := r.Visible.Load(), r.FedIndex()
		body, _ := Get(t, n, "s1", base.Freshness{})
		found, _ := Find(t, n, FieldTown, "leeds", 5)
		resume()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if visible > fed || body != "ann|leeds" || len(found) != 1 {
			t.Errorf("visible %d, fed %d: reads %q, finds %d in leeds", visible, fed, body, len(found))
		}
		if found, _ := Find(t, n, FieldTown, "hull", 5); len(found) != 1 {
			t.Errorf("%d are found in hull", len(found))
		}
	})
}
