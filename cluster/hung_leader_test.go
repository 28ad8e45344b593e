package cluster_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// A leader hangs with writes in flight. Those with a request ID are retried at the next leader and apply once. The
// others have an unknown outcome and are not retried.
func TestWritesInFlightToHungLeader(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		lines := map[string]*Link{}
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 }, WithCuttableLinks(lines))
		Settle(t, nodes[0])
		leader, _ := Leading(t, nodes)
		line := lines[leader.Identity().Node]
		t.Cleanup(func() { line.SetCut(false) })
		type write struct {
			subject record.Subject
			asks    int // calls of the transaction function
			err     error
		}
		var writing sync.WaitGroup
		writes := map[bool][]*write{}
		for k, n := range nodes {
			if n == leader {
				continue
			}
			for i := range 20 {
				w, remembered := &write{subject: record.Subject(fmt.Sprint("s", k, i))}, i%2 == 0
				writes[remembered] = append(writes[remembered], w)
				writing.Go(func() {
					id := record.RequestID{}
					if remembered {
						id = record.RequestID{byte(k + 1), byte(i + 1)}
					}
					_, w.err = n.Update(t.Context(), w.subject, id, func(v record.Reader) (record.Mutation, error) {
						w.asks++
						m, err := Put(w.subject, "ann", "leeds")(v)
						m.Request = id
						if remembered {
							m.Outcome = record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: w.subject}
						}
						return m, err
					})
				})
			}
		}
		line.SetCut(true)
		writing.Wait()
		line.SetCut(false)
		Settle(t, nodes[0])
		for remembered, all := range writes {
			for _, w := range all {
				_, version := Get(t, nodes[0], w.subject, base.Freshness{})
				switch {
				case w.err == nil && version != 1:
					t.Errorf("%s was acknowledged and has version %d", w.subject, version)
				case w.err != nil && (remembered || !errors.Is(w.err, base.ErrOutcomeUnknown) || version > 1):
					t.Errorf("%s, remembered %v, asked %d times: version %d, %v", w.subject, remembered, w.asks, version, w.err)
				}
			}
		}
	})
}
