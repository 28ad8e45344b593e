package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster/jobs"
	"vertebra/cluster/shard"
	"vertebra/lab/labdisk"
	"vertebra/storage/record"
)

// A deposed leader with a hung disk keeps running its outbox, but cannot see the deliveries that it has queued. It must
// not deliver later events, or the target would treat the queued ones as delivered.
func TestDeposedLeaderKeepsDeliveryOrder(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const events = jobs.OutboxEvents + 10 // a round, and some for the next
		p, released := newPost(), make(chan struct{})
		var deposed atomic.Pointer[shard.Host]
		nodes := startCluster(t, 3, func(c *Config) {
			p.config(c)
			c.Shards = 1
			c.Outbox.Match = func(v record.Reader, e Event) ([]Delivery, error) {
				if v.(*View).Of.Host != deposed.Load() {
					<-released // hold back the new leader
				}
				return p.match(v, e)
			}
		})
		release := sync.OnceFunc(func() { close(released) })
		t.Cleanup(release)
		settle(t, nodes[0])
		leader, _ := leading(t, nodes)
		n := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n != leader })]
		deposed.Store(&n.Host)
		p.shut("x", true)
		var want []string
		decide(t, n, "s", record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := put("s", "ann", "leeds")(v)
			want = nil
			for i := range events {
				m.Events = append(m.Events, record.Event{Type: "told", Subject: "s", Body: fmt.Appendf(nil, "%d|x", i)})
				want = append(want, fmt.Sprint("s ", i))
			}
			return m, err
		})
		get(t, n, "s", Freshness{})
		r := n.Shards()[1].Local.Load()
		r.Feed.Stall.Lock() // nothing becomes visible here
		resume := sync.OnceFunc(r.Feed.Stall.Unlock)
		defer resume() // or a failing test would hang
		run := &jobs.OutboxRun{Jobs: jobs.Of(r)}
		until(t, "a round is left to wait", func() bool { // on a busy machine leaders change
			_, _, err := run.Round(t.Context())
			run.CursorLoaded = err == nil
			return run.CursorLoaded || errors.Is(err, shard.ErrNotLeader)
		})
		p.shut("x", false)
		_, _, err := run.Round(t.Context())
		t.Log("the next round:", err)
		_ = run.WaitForSave()
		resume()
		release()
		until(t, "all has arrived", func() bool { return len(inbox(t, leader, "x")) >= events })
		if got := inbox(t, leader, "x"); !slices.Equal(got, want) {
			t.Errorf("got %d deliveries, the first %q", len(got), got[0])
		}
	})
}

// A deposed leader with a hung disk cannot see its own garbage collection. It must neither repeat it nor wait for it,
// because its other shards are collected next.
func TestADeposedLeaderCollectsOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3, func(c *Config) { c.Shards = 1 })
		for version := range uint64(5) {
			decide(t, nodes[0], "s", record.RequestID{}, func(record.Reader) (m record.Mutation, err error) {
				for i := range 1000 { // more than one collection removes
					key := record.Key{Subject: "s", Table: letters, Rest: fmt.Sprint(i)}
					m.Writes = append(m.Writes, record.Write{Key: key, Version: version + 1})
				}
				return m, nil
			})
		}
		leader, _ := leading(t, nodes)
		n := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n != leader })]
		get(t, n, "s", Freshness{})
		r, collection := n.Shards()[1].Local.Load(), record.Command{Kind: record.KindCollect}
		collection.Floor = r.Visible.Load()
		retryUntilLeader(t, func() error {
			_, err := r.Shard.Propose(t.Context(), collection, shard.Turn{})
			return err
		})
		get(t, n, "s", Freshness{})
		r.Feed.Stall.Lock() // nothing becomes visible here
		defer r.Feed.Stall.Unlock()
		before := leader.Shards()[1].Local.Load().Visible.Load()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		retryUntilLeader(t, func() error { return jobs.Of(r).Collect(ctx, collection.Floor) }) // must not block the next shard
		if made := leader.Shards()[1].Local.Load().Visible.Load() - before; made > 20 {        // an election has entries, too
			t.Errorf("%d collections", made)
		}
	})
}

// The last writes of an older release precede the marker that starts a reindex or backfill. A deposed leader with a
// hung disk cannot see them, so it must not report the scan as complete.
func TestDeposedLeaderDoesNotCompleteScan(t *testing.T) {
	t.Parallel()
	disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
	nodes := startCluster(t, 3, disks.config, townToo, func(c *Config) { c.Shards, c.maxVersion = 1, shard.VersionSameDocument })
	settle(t, nodes[0])
	sick, _ := leading(t, nodes)
	healthy := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n != sick })]
	disks.set(t, sick, labdisk.Faults{FsyncDelay: labdisk.Duration(time.Hour)})
	decide(t, healthy, "s", record.RequestID{}, put("s", "ann", "leeds"))
	r := sick.Shards()[1].Local.Load()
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
