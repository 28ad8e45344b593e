package cluster

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"vertebra/storage/record"
)

// A leader hangs with writes in flight. Those with a request ID are retried at the next leader and apply once. The
// others have an unknown outcome and are not retried.
func TestWritesInFlightToHungLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		lines := map[string]*cutLine{}
		nodes := startCluster(t, 3, func(c *Config) { c.Shards = 1 }, withCuttableLinks(lines))
		settle(t, nodes[0])
		leader, _ := leading(t, nodes)
		line := lines[leader.identity.Node]
		t.Cleanup(func() { line.set(false) })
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
						m, err := put(w.subject, "ann", "leeds")(v)
						if m.Request = id; remembered {
							m.Outcome = record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: w.subject}
						}
						return m, err
					})
				})
			}
		}
		line.set(true)
		writing.Wait()
		line.set(false)
		settle(t, nodes[0])
		for remembered, all := range writes {
			for _, w := range all {
				_, version := get(t, nodes[0], w.subject, Freshness{})
				switch {
				case w.err == nil && version != 1:
					t.Errorf("%s was acknowledged and has version %d", w.subject, version)
				case w.err != nil && (remembered || !errors.Is(w.err, ErrOutcomeUnknown) || version > 1):
					t.Errorf("%s, remembered %v, asked %d times: version %d, %v", w.subject, remembered, w.asks, version, w.err)
				}
			}
		}
	})
}
