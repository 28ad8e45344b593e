package cluster_test

import (
	"errors"
	"testing"

	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/requests"
	"vertebra/storage/record"
)

// A hit that is no longer readable fails like any other read, because callers do not recognise storage errors.
func TestAHitThatIsNotHereIsRefusedAsAnyRead(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartNode(t, NodeConfig(t.TempDir()))
		made := Update(t, n, "a", record.RequestID{}, Put("a", "ann", "leeds"))
		found := requests.SearchResult{Position: made.Position}
		ahead := made.Position.Of(n.Table().ShardOf("a").ID)
		ahead.Index += 1000
		view, err := n.ViewAtSearch(t.Context(), requests.SearchResult{Position: base.Position{}.With(ahead)}, "a")
		NoError(t, err)
		if _, _, err := view.Get(PatientKey("a")); !errors.Is(err, base.ErrUnavailable) {
			t.Errorf("at a position that the replica has not reached: %v", err)
		}
		CloseNode(t, n)
		if _, err := n.ViewAtSearch(t.Context(), found, "a"); !errors.Is(err, base.ErrClosed) {
			t.Errorf("at a closed node: %v", err)
		}
	})
}
