package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// expectWrites checks the median time of a write through each node, in milliseconds, while all nodes are being read.
func (f *farReader) expectWrites(subject record.Subject, want ...time.Duration) {
	f.t.Helper()
	Pause(f.t, time.Second) // leases begin or expire
	for i, n := range f.nodes {
		var took []time.Duration
		for range 9 {
			for _, reader := range f.nodes {
				Get(f.t, reader, subject, base.Freshness{})
			}
			began := time.Now()
			Update(f.t, n, subject, record.RequestID{}, Put(subject, "ann", "leeds"))
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		median := took[len(took)/2]
		f.t.Logf("a write through n%d takes %v", i+1, median)
		if (median - want[i]*time.Millisecond).Abs() > 5*time.Millisecond {
			f.t.Errorf("want %d ms", want[i])
		}
	}
}

func TestWritesDoNotWaitForADecliningNode(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFarReader(t, 3, func(c *cluster.Config) { c.DeclineLeases = c.NodeID == "n3" })
		ann := f.inShard("ann", 1)
		read := func() { f.view(ann).Close() }
		expectStatus := func(want bool) {
			t.Helper()
			s, err := f.nodes[0].Status(t.Context())
			NoError(t, err)
			if strings.Contains(s.Text(), "\nread leases are declined by n3\n") != want || !s.Healthy {
				t.Errorf("n3 declines: %v\n%s", want, s.Text())
			}
		}
		f.expectWrites(ann, 20, 40, 60)
		f.waits("a read without a lease", true, read)
		expectStatus(true)

		f.reader.DeclineLeases(false)
		f.expectWrites(ann, 40, 60, 60)
		expectStatus(false)
		f.waits("a leased read", false, read)

		f.reader.DeclineLeases(true)
		f.waits("the first read after declining", true, read)
		f.expectWrites(ann, 20, 40, 60)

		// A leader that declines still waits for the lease that it has granted in dc2, except for a write from there.
		PinLeader(t, f.nodes, 1, "n3")
		f.expectWrites(ann, 110, 110, 70)
		f.waits("a read at the leader", true, read)
		f.waits("a read at its follower", false, func() { Get(t, f.nodes[1], ann, base.Freshness{}) })
	})
}

// Without dc3's lease, a write from dc2 takes 20 ms if dc2 leads, and 40 ms if dc1 does.
func TestPlacementAllowsForDeclinedLeases(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, NewCentres(t, 3).Configure, OneShard)
		Pause(t, MeasuredAfter)
		nodes[2].DeclineLeases(true)
		for range 300 {
			Update(t, nodes[1], "ann", record.RequestID{}, Put("ann", "ann", "leeds"))
		}
		if got := nodes[0].Control().Directory.Load().Placement.Leader(1); got != "n2" {
			t.Errorf("the preferred leader is %s, want n2", got)
		}
	})
}
