package cluster_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// UpdateAll returns the same results as Decide on every node, including for repeated subjects and failing transactions.
func TestUpdateAllMatchesUpdate(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		refused := errors.New("no")
		for k, n := range nodes {
			subject := func(i int) record.Subject { return record.Subject(fmt.Sprintf("n%d-%d", k, i)) }
			id := record.RequestID{byte(k + 1)}
			remembered := func(v record.Reader) (record.Mutation, error) {
				m, err := Put(subject(1), "ann", "leeds")(v)
				m.Request, m.Outcome = id, record.Outcome{Status: 200, Version: m.Writes[0].Version}
				return m, err
			}
			asks := []base.BatchTxn{
				{Subject: subject(0), Rule: Put(subject(0), "ann", "leeds")},
				{Subject: subject(1), Request: id, Rule: remembered},
				{Subject: subject(2), Rule: func(record.Reader) (record.Mutation, error) { return record.Mutation{}, refused }},
				{Subject: subject(3), Rule: func(record.Reader) (record.Mutation, error) { return record.Mutation{}, nil }},
				{Subject: subject(0), Rule: Put(subject(0), "bea", "york")},
				{Subject: subject(4), Rule: Put(subject(5), "of another shard, or subject", "")},
			}
			if n.Table().ShardOf(subject(4)) == n.Table().ShardOf(subject(5)) {
				asks = asks[:5]
			}
			for round := range 2 {
				responses := n.UpdateAll(t.Context(), asks)
				for i, a := range responses {
					switch want := []error{nil, nil, refused, nil, nil, a.Err}[i]; {
					case !errors.Is(a.Err, want), i == 5 && a.Err == nil:
						t.Errorf("node %d, round %d, decision %d: %v", k+1, round, i, a.Err)
					case a.Err == nil && a.Position.IsZero():
						t.Errorf("node %d, round %d, decision %d: no position", k+1, round, i)
					case (a.Replay != nil) != (i == 1 && round == 1):
						t.Errorf("node %d, round %d, decision %d: replay %+v", k+1, round, i, a.Replay)
					}
				}
			}
			for i, want := range []uint64{4, 1, 0, 0} {
				if _, version := Get(t, nodes[(k+1)%3], subject(i), base.Freshness{}); version != want {
					t.Errorf("node %d: decision %d left version %d, not %d", k+1, i, version, want)
				}
			}
		}
	})
}

// Concurrent batches from several nodes lose no update. Conflicting transactions are retried individually.
func TestUpdateAllLosesNoWrite(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		const people, rounds = 20, 8
		var deciding sync.WaitGroup
		for _, n := range nodes {
			deciding.Go(func() {
				for range rounds {
					asks := make([]base.BatchTxn, people)
					for i := range asks {
						subject := record.Subject(fmt.Sprint("s", i))
						asks[i] = base.BatchTxn{Subject: subject, Rule: Put(subject, "ann", "leeds")}
					}
					for _, a := range n.UpdateAll(t.Context(), asks) {
						if a.Err != nil {
							t.Error(a.Err)
						}
					}
				}
			})
		}
		deciding.Wait()
		for i := range people {
			if _, version := Get(t, nodes[i%3], record.Subject(fmt.Sprint("s", i)), base.Freshness{}); version != rounds*uint64(len(nodes)) {
				t.Errorf("person %d has version %d", i, version)
			}
		}
	})
}

// Every node rejects an oversized mutation, even if it is alone in its batch.
func TestUpdateAllRejectsOversizedMutation(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		large := func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{{Key: PatientKey("large"), Version: 1, Body: make([]byte, record.MaxMutationBytes)}}}, nil
		}
		for k, n := range nodes {
			for _, asks := range [][]base.BatchTxn{
				{{Subject: "large", Rule: large}},
				{{Subject: "large", Rule: large}, {Subject: "small", Rule: Put("small", "ann", "leeds")}},
			} {
				var responses []base.BatchResult
				RetryUntilLeader(t, func() (lost error) {
					responses = n.UpdateAll(t.Context(), asks)
					for _, a := range responses {
						if !errors.Is(a.Err, record.ErrTooLarge) {
							lost = errors.Join(lost, a.Err)
						}
					}
					return lost
				})
				for _, a := range responses {
					if errors.Is(a.Err, record.ErrTooLarge) != a.Position.IsZero() {
						t.Errorf("node %d, %d together: %v", k+1, len(asks), a.Err)
					}
				}
			}
		}
	})
}
