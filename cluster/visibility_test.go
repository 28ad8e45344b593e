package cluster

import (
	"testing"

	"vertebra/storage/record"
)

// The visible index must not advance between committing a batch and notifying its consumers, even if an election or a
// leader's announcement arrives just then.
func TestVisibilityWaitsForConsumers(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startNode(t, testConfig(t.TempDir()))
		defer closeNode(t, n)
		decide(t, n, "s1", record.RequestID{}, put("s1", "ann", "leeds"))
		r := n.ShardOf("s1").Local.Load()
		r.Feed.Stall.Lock()
		done := make(chan error, 1)
		go func() {
			_, err := n.Update(t.Context(), "s1", record.RequestID{}, put("s1", "ann", "hull"))
			done <- err
		}()
		until(t, "applied", func() bool { return r.State.AppliedIndex() > r.Feed.Fed.Load() })
		r.Announce(r.State.AppliedIndex())
		r.AdvanceVisible()
		visible, fed := r.Visible.Load(), r.Feed.Fed.Load()
		body, _ := get(t, n, "s1", Freshness{})
		found, _ := find(t, n, fieldTown, "leeds", 5)
		r.Feed.Stall.Unlock()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if visible > fed || body != "ann|leeds" || len(found) != 1 {
			t.Errorf("visible %d, fed %d: reads %q, finds %d in leeds", visible, fed, body, len(found))
		}
		if found, _ := find(t, n, fieldTown, "hull", 5); len(found) != 1 {
			t.Errorf("%d are found in hull", len(found))
		}
	})
}
