package cluster_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard/readtrace"
	"vertebra/cluster/slowlog"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/storage/record"
)

// expectWaits runs a request in simulated time, and checks the causes that take at least a fifth of it.
func expectWaits(t *testing.T, request func(context.Context) error, want ...string) slowlog.Request {
	t.Helper()
	trace, began := readtrace.New(t.Context()), time.Now()
	NoError(t, request(trace))
	times := trace.Breakdown(time.Since(began))
	var r slowlog.Request
	r.SetTimes(&times)
	var got []string
	for _, w := range r.Waits {
		if w.Took >= r.Took/5 {
			got = append(got, w.Label())
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the waits are %s; want %v", r.Summary(), want)
	}
	return r
}

func readThrough(n *cluster.Node, subject record.Subject) func(context.Context) error {
	return func(ctx context.Context) error {
		v, err := n.View(ctx, subject, base.Freshness{})
		if err == nil {
			v.Close()
		}
		return err
	}
}

func writeThrough(n *cluster.Node, subject record.Subject) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := n.Update(ctx, subject, record.RequestID{}, Put(subject, "ann", "leeds"))
		return err
	}
}

func TestWaitForAConflictIsTraced(t *testing.T) {
	eachLayout(t, func(f *farReader, id base.ShardID) {
		ann, want := f.inShard("ann", id), "conflict"
		if f.reader.Table().ShardByID(id).Local() == nil {
			want = "remote conflict"
		}
		f.write(ann, Put(ann, "ann", "leeds"))
		expectWaits(f.t, readThrough(f.reader, ann), want)
	})
}

func TestWaitsForOtherNodesAreTraced(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		f := startFarReader(t, 3)
		ann := f.inShard("ann", 1)
		expectWaits(t, readThrough(f.reader, ann))
		expectWaits(t, writeThrough(f.nodes[1], ann), "peer", "remote lease_holders", "remote replication")
		f.reader.DeclineLeases(true)
		if r := expectWaits(t, readThrough(f.reader, ann), "confirmation"); r.Peer != "n1" {
			t.Errorf("the read waited for %q", r.Peer)
		}
	})
}

func TestWaitForASilentLeaderIsTraced(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		centres := NewCentres(t, 3)
		nodes := StartCluster(t, 3, centres.Configure, TwoShards)
		Settle(t, nodes[0])
		PinLeader(t, nodes, 1, "n3")
		PinLeader(t, nodes, 2, "n3")
		Get(t, nodes[0], "ann", base.Freshness{})
		nodes[0].DeclineLeases(true)
		defer centres.Isolate(2)()
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() { expectWaits(t, readThrough(nodes[0], "ann"), "election") })
		search := func(ctx context.Context) error {
			q, _ := ParseQuery(fmt.Appendf(nil, "5 %d ann", FieldName))
			_, err := nodes[0].Search(ctx, q, base.Freshness{})
			return err
		}
		if r := expectWaits(t, search, "election"); r.Peer != "n3" {
			t.Errorf("the search waited for %q", r.Peer)
		}
	})
}

func TestWaitForADiskIsTraced(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		disk := labdisk.New(nil, nil)
		f := startFarReader(t, 3, func(c *cluster.Config) {
			if c.NodeID == "n1" {
				c.FS = disk.FS
			}
		})
		NoError(t, disk.Set(diskfault.Faults{FsyncDelay: diskfault.Duration(300 * time.Millisecond)}))
		expectWaits(t, writeThrough(f.nodes[1], f.inShard("ann", 1)), "remote disk")
		NoError(t, disk.Set(diskfault.Faults{}))
	})
}

func TestSlowRequestsAreFoundFromAnyNode(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OneShard)
		for i, id := range []string{"a", "b", "c"} {
			nodes[i].SlowLog().Add(slowlog.Request{ID: id})
			Pause(t, time.Second)
		}
		CloseNode(t, nodes[2])
		for q, want := range map[slowlog.Query]string{{}: "n2n1", {Limit: 1}: "n2", {ID: "B"}: "n2", {ID: "c"}: ""} {
			report, got := nodes[0].SlowRequests(t.Context(), q), ""
			for _, r := range report.Requests {
				got += r.Node
			}
			if got != want || !slices.Equal(report.Missing, []string{"n3"}) {
				t.Errorf("%+v: %+v, want the requests of %q", q, report, want)
			}
		}
	})
}
