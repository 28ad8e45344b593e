package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/shard"
	"vertebra/cluster/versions"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// A deposed leader with a hung disk keeps running its outbox, but cannot see the deliveries that it has queued. It must
// not deliver later events, or the target would treat the queued ones as delivered.
func TestDeposedLeaderKeepsDeliveryOrder(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const events = jobs.OutboxEvents + 10 // a round, and some for the next
		p, released := NewMail(), make(chan struct{})
		var deposed atomic.Pointer[shard.Host]
		nodes := StartCluster(t, 3, func(c *cluster.Config) {
			p.Configure(c)
			c.Shards = 1
			c.Outbox.Match = func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				if v.(*cluster.View).Of.Host != deposed.Load() {
					<-released // hold back the new leader
				}
				return p.Match(v, e)
			}
		})
		release := sync.OnceFunc(func() { close(released) })
		t.Cleanup(release)
		Settle(t, nodes[0])
		leader, _ := Leading(t, nodes)
		n := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != leader })]
		deposed.Store(n.Host())
		p.SetClosed("x", true)
		var want []string
		Update(t, n, "s", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := Put("s", "ann", "leeds")(v)
			want = nil
			for i := range events {
				m.Events = append(m.Events, record.Event{Type: "told", Subject: "s", Body: fmt.Appendf(nil, "%d|x", i)})
				want = append(want, fmt.Sprint("s ", i))
			}
			return m, err
		})
		Get(t, n, "s", base.Freshness{})
		r := n.Table().Shards()[1].Local()
		resume := sync.OnceFunc(r.StallApply()) // nothing becomes visible here
		defer resume()                          // or a failing test would hang
		run := &jobs.OutboxRun{Jobs: jobs.Of(r)}
		Until(t, "a round is left to wait", func() bool { // on a busy machine leaders change
			_, _, err := run.Round(t.Context())
			run.CursorLoaded = err == nil
			return run.CursorLoaded || errors.Is(err, base.ErrNotLeader)
		})
		p.SetClosed("x", false)
		_, _, err := run.Round(t.Context())
		t.Log("the next round:", err)
		_ = run.WaitForSave()
		resume()
		release()
		Until(t, "all has arrived", func() bool { return len(Inbox(t, leader, "x")) >= events })
		if got := Inbox(t, leader, "x"); !slices.Equal(got, want) {
			t.Errorf("got %d deliveries, the first %q", len(got), got[0])
		}
	})
}

// A deposed leader with a hung disk cannot see its own garbage collection. It must neither repeat it nor wait for it,
// because its other shards are collected next.
func TestADeposedLeaderCollectsOnce(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards = 1 })
		for version := range uint64(5) {
			Update(t, nodes[0], "s", record.RequestID{}, func(record.Reader) (m record.Mutation, err error) {
				for i := range 1000 { // more than one collection removes
					key := record.Key{Subject: "s", Table: Letters, Rest: fmt.Sprint(i)}
					m.Writes = append(m.Writes, record.Write{Key: key, Version: version + 1})
				}
				return m, nil
			})
		}
		leader, _ := Leading(t, nodes)
		n := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != leader })]
		Get(t, n, "s", base.Freshness{})
		r, collection := n.Table().Shards()[1].Local(), record.Command{Kind: record.KindCollect}
		collection.Floor = r.Visible.Load()
		RetryUntilLeader(t, func() error {
			_, err := r.Shard.Propose(t.Context(), collection)
			return err
		})
		Get(t, n, "s", base.Freshness{})
		resume := r.StallApply() // nothing becomes visible here
		defer resume()
		before := leader.Table().Shards()[1].Local().Visible.Load()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		RetryUntilLeader(t, func() error { return jobs.Of(r).Collect(ctx, collection.Floor) }) // must not block the next shard
		if made := leader.Table().Shards()[1].Local().Visible.Load() - before; made > 20 {     // an election has entries, too
			t.Errorf("%d collections", made)
		}
	})
}

// The last writes of an older release precede the marker that starts a reindex or backfill. A deposed leader with a
// hung disk cannot see them, so it must not report the scan as complete.
func TestDeposedLeaderDoesNotCompleteScan(t *testing.T) {
	testenv.SkipByDefault(t)
	t.Parallel()
	disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
	nodes := StartCluster(t, 3, disks.config, townToo, func(c *cluster.Config) { c.Shards, c.MaxVersion = 1, versions.Oldest })
	Settle(t, nodes[0])
	sick, _ := Leading(t, nodes)
	healthy := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != sick })]
	disks.set(t, sick, diskfault.Faults{FsyncDelay: diskfault.Duration(time.Hour)})
	Update(t, healthy, "s", record.RequestID{}, Put("s", "ann", "leeds"))
	r := sick.Table().Shards()[1].Local()
	if !r.Established() {
		t.Fatal("it knows that it was deposed: the test shows nothing")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := jobs.Of(r).Reindex(ctx); err == nil {
		t.Errorf("the shard is said to be reindexed; %d are found in Leeds", inLeeds(t, healthy))
	}
	ctx, cancel = context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	var asked atomic.Int64
	if err := jobs.Of(r).Backfill(ctx, townBackfill(&asked, new(atomic.Bool))); err == nil {
		t.Errorf("the shard is said to be backfilled, and %d records were looked at", asked.Load())
	}
}
