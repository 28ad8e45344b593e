package e2e

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// A search hit is read at the version that matched, even on a remote node and under constant updates.
func TestAHitIsReadAsItWasFoundElsewhere(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 5, func(c *cluster.Config) { c.Shards, c.Voters = 4, 3 })
		names := []string{"ann", "bea"}
		stop := make(chan struct{})
		var writing sync.WaitGroup
		for k := range 8 {
			writing.Go(func() {
				subject := record.Subject(fmt.Sprint("s", k))
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					_, err := nodes[k%5].Update(t.Context(), subject, record.RequestID{}, Put(subject, names[i%2], "leeds"))
					// Without a request ID, a leader change leaves the outcome unknown.
					if err != nil && !errors.Is(err, base.ErrOutcomeUnknown) && !errors.Is(err, base.ErrUnavailable) {
						t.Error(err)
						return
					}
					ThinkTime(t, time.Millisecond)
				}
			})
		}
		elsewhere := 0
		for i := range testenv.Size(50, 150) {
			n, name := nodes[i%5], names[i%2]
			q, err := ParseQuery(fmt.Appendf(nil, "%d %d %s", 20, FieldName, name))
			if err != nil {
				t.Fatal(err)
			}
			found, err := n.Search(t.Context(), q, base.Freshness{})
			if errors.Is(err, base.ErrUnavailable) {
				continue // a busy machine changes leaders
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range found.Matches {
				v, err := n.ViewAtSearch(t.Context(), found, record.Subject(m.Subject))
				if errors.Is(err, base.ErrUnavailable) {
					continue
				}
				if err != nil {
					t.Fatal(err)
				}
				r, _, err := v.Get(PatientKey(record.Subject(m.Subject)))
				v.Close()
				if err != nil || !strings.HasPrefix(string(r.Body), name) {
					t.Fatalf("%s searched for %s and reads %q: %v", n.Identity().Node, name, r.Body, err)
				}
				if found.Servers[n.Table().ShardOf(record.Subject(m.Subject)).ID] != "" {
					elsewhere++
				}
			}
		}
		close(stop)
		writing.Wait()
		if elsewhere == 0 {
			t.Error("nothing was found elsewhere: the test shows nothing")
		}
	})
}
