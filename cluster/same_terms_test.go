package cluster_test

import (
	"testing"

	. "vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

// Only the town has terms.
func TestUnchangedTermsSkipBleve(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		n := StartNode(t, config)
		defer CloseNode(t, n)
		Until(t, "the cluster has its version", func() bool { return n.Host().Places.Version() == versions.Newest })
		for _, step := range []struct {
			name, town string
			indexed    uint64
			inLeeds    int
		}{{"ann", "york", 1, 0}, {"ann", "leeds", 1, 1}, {"anne", "leeds", 0, 1}, {"anna", "york", 1, 0}} {
			before := n.Host().Index.Metrics().Indexed
			Update(t, n, "s", record.RequestID{}, Put("s", step.name, step.town))
			NoError(t, n.Host().Workers.Indexer.Sync(t.Context()))
			indexed := n.Host().Index.Metrics().Indexed - before
			if found := countInLeeds(t, n, SearchProfile()); indexed != step.indexed || found != step.inLeeds {
				t.Errorf("indexed %d and found %d, want %+v", indexed, found, step)
			}
		}
	})
}
