package centres

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/shard/detour"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
)

// handOverWrite limits a write that meets a cut link: the doubt, the transfer, and a commit over the longest link.
const handOverWrite = 700 * time.Millisecond

// readLocally reads unchanged patients on some nodes, none of which may wait for another data centre, until stop is called.
func (d *detourCluster) readLocally(nodes []*node) (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	var reads longest
	began := time.Now()
	for _, n := range nodes {
		running.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				reads.time(n, began, func() { d.get(n, kindRead, patientPath(d.read[i%len(d.read)])) })
				clustertest.ThinkTime(d.t, 60*time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
		if reads.took > localTime {
			d.t.Errorf("a read of an unchanged patient takes %v (%s)", reads.took, reads.where)
		}
	}
}

// patchFor has every node change a patient again and again, and returns the slowest request.
func (d *detourCluster) patchFor(lasts time.Duration) *longest {
	var running sync.WaitGroup
	writes, began := new(longest), time.Now()
	for place, n := range d.nodes {
		p := d.patched[place]
		running.Go(func() {
			for i := int64(0); time.Since(began) < lasts; i++ {
				writes.time(n, began, func() {
					p.Gender = gjson.GetBytes(d.send(n, kindPatch, genderPatch(p, i), http.StatusOK), "gender").Str
				})
				clustertest.ThinkTime(d.t, 30*time.Millisecond)
			}
		})
	}
	running.Wait()
	return writes
}

// leadsData reports whether a data centre leads every data shard.
func (d *detourCluster) leadsData(centre int) bool {
	led := 0
	for _, n := range d.nodesIn(centre) {
		for _, s := range n.Table().Shards()[1:] {
			if s.LocalLeader() != nil {
				led++
			}
		}
	}
	return led == len(d.nodes[0].Table().Shards())-1
}

func TestReadsStayLocalThroughACutLink(t *testing.T) {
	for count := centres; count <= testenv.Size(centres, 3*centres); count *= 3 {
		clustertest.RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			d := startDetours(t, count)
			stop := d.readLocally(d.nodes)
			repairs := make(chan func(), 1)
			time.AfterFunc(time.Second, func() { repairs <- d.degradeLinks(cut, between(0, 2)) })
			writes := d.patchFor(4 * time.Second)
			t.Logf("the longest write takes %v (%s)", writes.took, writes.where)
			limit := handOverWrite
			if count > centres {
				limit += clustertest.LongestRoundTrip(2) // a node without a replica must ask who leads
			}
			if writes.took > limit {
				t.Errorf("want at most %v", limit)
			}
			clustertest.Pause(t, 15*time.Second) // both ends now count each other as unsteady
			(<-repairs)()
			for began := time.Now(); !d.leadsData(0); clustertest.Pause(t, time.Second) {
				if time.Since(began) > 2*time.Minute {
					t.Fatal("the leaders do not return")
				}
			}
			clustertest.Pause(t, 2*time.Second)
			stop()

			// Had the return cost dc3 its leases, its reads would now wait for the election.
			defer d.readLocally(append(d.nodesIn(1), d.nodesIn(2)...))()
			d.degrade(0, cut, 3*time.Second)
		})
	}
}

func TestReadsStayLocalThroughACutJustAfterAPause(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const pause = 7 * time.Second
		d := startDetours(t, centres)
		d.clocks[2].Pause(pause)
		repair := d.degradeLinks(cut, between(2, 0, 1))
		d.writeFrom(d.nodes[1], pause)
		repair()
		d.awaitLeases(-1)

		defer d.degradeLinks(cut, between(0, 2))()
		defer d.readLocally(d.nodes)()
		if writes := d.patchFor(2 * time.Second); writes.took > handOverWrite {
			t.Errorf("a write takes %v (%s)", writes.took, writes.where)
		}
	})
}

// writeFrom has one node write for some time.
func (d *detourCluster) writeFrom(n *node, lasts time.Duration) {
	for i, began := 0, time.Now(); time.Since(began) < lasts; i++ {
		writeAnother(d.t.Context(), n, i)
		clustertest.Pause(d.t, 200*time.Millisecond)
	}
}

func TestOrdinaryJitterMovesNoLeader(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		d := startDetours(t, centres)
		defer d.degradeLinks(simnet.Conditions{Jitter: 10 * time.Millisecond}, func(_, _ *node) bool { return true })()
		terms := func() (all [4]uint64) {
			for id := range all {
				all[id] = d.nodes[0].Table().ShardByID(base.ShardID(id)).Local().Group().Term()
			}
			return all
		}
		before := terms()
		var token http.Header
		for second := range testenv.Size(20, 3600) {
			n := d.nodes[second%centres]
			if second%300 == 0 { // tokens expire
				token = d.newToken(n, application)
			}
			d.send(n, kindRead, call.Request{Method: http.MethodGet, Path: patientPath(d.read[0]), Header: token}, http.StatusOK)
			writeAnother(t.Context(), n, second/centres)
			clustertest.Pause(t, time.Second)
		}
		if after := terms(); after != before {
			t.Errorf("the terms have gone from %v to %v", before, after)
		}
	})
}

// A write that is released to a neighbour would wait for it in vain.
func TestAWriteGoesAroundABadNeighbour(t *testing.T) {
	// Reading the patient from dc1 takes up to 61 ms, and a commit without a release 82. The first read also waits for
	// the neighbour, unless a late ping has already made that doubtful.
	const limit = 150*time.Millisecond + detour.MinDelay
	clustertest.Simulate(t, func(t *testing.T) {
		d := startDetours(t, 2*centres)
		neighbours := d.nodesIn(2)
		defer d.degradeLinks(cut, between(2, 2))()
		var writes longest
		began := time.Now()
		for i, p := range d.patched {
			n := neighbours[i%len(neighbours)]
			writes.time(n, began, func() { d.send(n, kindPatch, genderPatch(p, 0), http.StatusOK) })
		}
		if writes.took > limit {
			t.Errorf("a write takes %v (%s)", writes.took, writes.where)
		}
	})
}
