package e2e

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Every node lists each dead letter once, at every stage of a merge and of a split.
func TestDeadLettersAreListedWhileShardsChange(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, TwoShards, NewMail().Configure)
		for _, s := range nodes[0].Table().Shards()[1:] {
			key := record.Key{Subject: jobs.TargetKey(s.Claim(), "m1").Subject, Table: record.DeadLetters, Rest: jobs.QueueKeySuffix(jobapi.EventID{}, 0)}
			Update(t, nodes[0], key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: key, Version: 1, Body: []byte(`{"to":"m1"}`)}}}, nil
			})
		}
		var done atomic.Bool
		var listing sync.WaitGroup
		defer listing.Wait()
		defer done.Store(true)
		for _, n := range nodes {
			listing.Go(func() {
				for ; !done.Load(); ThinkTime(t, 2*time.Millisecond) {
					if dead, err := n.Jobs().DeadLetters(t.Context(), 10); err != nil || len(dead) != 2 {
						t.Errorf("%s lists %+v: %v", n.Identity().Node, dead, err)
						return
					}
				}
			})
		}
		Split(t, nodes[0], Merge(t, nodes[0], 1, 2))
	})
}
