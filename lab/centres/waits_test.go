package centres

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
	"vertebra/bench/people"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// readCounts holds a node's counters of reads and searches, and of those that waited for another data centre.
type readCounts struct{ reads, waitedReads, searches, waitedSearches int }

// takeCounts returns the increase of the node's counters since the last call.
func (n *node) takeCounts(t *testing.T) readCounts {
	families, err := n.metrics.Gather()
	clustertest.NoError(t, err)
	values := map[string]int{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			if labels := metric.GetLabel(); len(labels) == 1 {
				values[family.GetName()+" "+labels[0].GetValue()] = int(metric.GetCounter().GetValue())
			}
		}
	}
	increase := func(key string) int { return values[key] - n.counted[key] }
	counts := readCounts{
		increase("vertebra_api_reads_total read"), increase("vertebra_api_reads_waited_total read"),
		increase("vertebra_api_reads_total search"), increase("vertebra_api_reads_waited_total search"),
	}
	n.counted = values
	return counts
}

// startSmall starts a cluster whose leaders stay where they are, and loads a few patients.
func startSmall(t *testing.T, count int, change func(*cluster.Config)) *clients {
	clustertest.Pause(t, time.Until(afterBirths()))
	nodes := startCluster(t, count, clustertest.TwoShards, func(c *cluster.Config) { c.SpreadLeaders = true }, change)
	c, loader := signInClients(t, nodes)
	c.load(loader, 4, 1, 0)
	clustertest.Settle(t, nodes[0].Node)
	return c
}

// readAndSearch sends a read and a search to every node, in each of the rounds. It returns each node's counts.
func (c *clients) readAndSearch(rounds int) (counts []readCounts) {
	var running sync.WaitGroup
	for _, n := range c.nodes {
		n.takeCounts(c.t)
		running.Go(func() {
			for i := range rounds {
				p := c.read[i%len(c.read)]
				c.get(n, kindRead, patientPath(p))
				c.get(n, kindExactSearch, call.Demographics+"/Patient?family=Quarrington&gender=female&birthdate=eq1950-01-01")
				clustertest.Pause(c.t, 20*time.Millisecond)
			}
		})
	}
	running.Wait()
	for _, n := range c.nodes {
		counts = append(counts, n.takeCounts(c.t))
	}
	return counts
}

// readDuring reads a patient on every node, every few milliseconds while write runs. It returns, for each node, the number
// of reads, and how many of them took longer than the trips within a data centre.
func (c *clients) readDuring(p people.Person, write func()) (sent int, slow []atomic.Int64) {
	slow = make([]atomic.Int64, len(c.nodes))
	var running sync.WaitGroup
	var written atomic.Bool
	running.Go(func() {
		write()
		written.Store(true)
	})
	for ; !written.Load(); sent++ {
		for i, n := range c.nodes {
			running.Go(func() {
				began := time.Now()
				c.get(n, kindRead, patientPath(p))
				if time.Since(began) > localTime {
					slow[i].Add(1)
				}
			})
		}
		clustertest.Pause(c.t, localTime)
	}
	running.Wait()
	return sent, slow
}

// With two nodes in each data centre, one has a patient's replica and the other reads from it.
func TestLeasedReadsWaitOnlyForAConflict(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const rounds = 20
		c := startSmall(t, 2*centres, func(*cluster.Config) {})
		clustertest.Until(t, "every node reads without waiting", func() bool {
			for _, got := range c.readAndSearch(rounds) {
				if got.reads != rounds || got.searches != rounds {
					t.Fatalf("%+v, want %d reads and as many searches", got, rounds)
				}
				if got.waitedReads+got.waitedSearches > 0 {
					return false
				}
			}
			return true
		})

		patient := c.patched[0]
		sent, slow := c.readDuring(patient, func() { c.send(c.nodes[0], kindPatch, genderPatch(patient, 0), http.StatusOK) })
		waited := map[bool]int{} // by whether the node has the patient's replica
		for i, n := range c.nodes {
			got := n.takeCounts(t)
			if got.reads != sent || got.waitedReads < int(slow[i].Load()) || got.waitedReads == sent {
				t.Errorf("node %d: %+v, after %d reads of which %d were slow", i+1, got, sent, slow[i].Load())
			}
			waited[n.Table().ShardOf(record.Subject(patient.Number)).Local() != nil] += got.waitedReads
		}
		if waited[true] == 0 || waited[false] == 0 {
			t.Errorf("%d reads waited for the write at its replicas and %d elsewhere, want some of each", waited[true], waited[false])
		}
	})
}

// The links are equally slow in both cases, so only the nodes' data centres explain the difference.
func TestWaitsWithoutLeases(t *testing.T) {
	for _, test := range []struct {
		nodes, centres int
		// waited is how many of every read wait.
		waited int
	}{{2 * centres, centres, 1}, {centres, 1, 0}} {
		clustertest.RunSimulated(t, fmt.Sprint(test.centres, " data centres"), func(t *testing.T) {
			const rounds = 4
			c := startSmall(t, test.nodes, func(c *cluster.Config) {
				c.ReadLeases = false
				if test.centres == 1 {
					c.DataCentre = "dc1"
				}
			})
			want := readCounts{rounds, rounds * test.waited, rounds, rounds * test.waited}
			for i, got := range c.readAndSearch(rounds) {
				if got != want {
					t.Errorf("node %d: %+v, want %+v", i+1, got, want)
				}
			}

			// Some of the patients share a shard, and so a view.
			batch := &vertebrav1.GetManyRequest{}
			for _, p := range c.read {
				batch.Selections = append(batch.Selections, &vertebrav1.Selection{NhsNumber: string(p.Number)})
			}
			want = readCounts{reads: len(c.read), waitedReads: len(c.read) * test.waited}
			for i, n := range c.nodes {
				_, err := n.locator.GetMany(c.rpcContext(c.worker), batch)
				clustertest.NoError(t, err)
				if got := n.takeCounts(t); got != want {
					t.Errorf("a batch on node %d: %+v, want %+v", i+1, got, want)
				}
			}

			// A create searches, a rejected write reads, and a poll is a GET that stores its nonce.
			n := c.nodes[0]
			c.send(n, kindCreate, call.Create("Quarrington", "Zelda", "female", "1950-01-01", "LS1 6AE"), http.StatusCreated)
			c.send(n, kindRejection, genderPatch(c.read[0], 1), http.StatusConflict)
			c.pollMailbox(n)
			if got := n.takeCounts(t); got != (readCounts{}) {
				t.Errorf("writes were counted as %+v", got)
			}
		})
	}
}
