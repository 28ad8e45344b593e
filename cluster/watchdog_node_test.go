package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/health"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/diskfault"
	"vertebra/lab/labdisk"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// faultyDisks gives each node a fault-injecting disk and short watchdog thresholds.
type faultyDisks struct {
	mu    sync.Mutex
	disks map[string]*labdisk.Disk
}

func (s *faultyDisks) config(c *cluster.Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	disk := labdisk.New(nil, nil)
	s.disks[c.NodeID] = disk
	c.FS, c.Shards = disk.FS, 3
	c.DiskFloorBytes = 1 << 20
	cluster.SetLatencyThresholds(c, health.LatencyThresholds{
		Append: 100 * time.Millisecond, Apply: 10 * time.Second, Stalled: time.Second,
		Window: 3 * time.Second, Samples: 4,
		Quarantine: health.Backoff{First: 3 * time.Second, Longest: 6 * time.Second, Forgotten: time.Minute},
	})
}

// set injects faults into a node's disk, and clears them before the node closes.
func (s *faultyDisks) set(t testing.TB, n *cluster.Node, f diskfault.Faults) {
	t.Helper()
	disk := s.disks[n.Identity().Node]
	if err := disk.Set(f); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = disk.Set(diskfault.Faults{}) })
}

// handOversOf returns the number of leadership transfers by a node's watchdog.
func handOversOf(t testing.TB, n *cluster.Node) (sum float64) {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(n.Collector())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "vertebra_cluster_watchdog_handovers_total" {
			for _, m := range f.GetMetric() {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// gapMost is the longest simulated time without an acknowledged write while leadership is handed over.
const gapMost = 8 * time.Second

// writes starts a client that writes through each node in turn, up to 20 times a second. The function end stops it and
// returns the longest time between two acknowledged writes, their number, and the errors.
func writes(nodes []*cluster.Node, subject record.Subject) (end func() (gap time.Duration, acked uint64, errs []error)) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	var gap time.Duration
	var acked uint64
	var errs []error
	done.Go(func() {
		last, rate := time.Now(), time.NewTicker(50*time.Millisecond)
		defer rate.Stop()
		for i := byte(1); ctx.Err() == nil; i++ {
			select {
			case <-rate.C:
			case <-ctx.Done():
				continue
			}
			id := record.RequestID{i, byte(acked), byte(acked >> 8), 1}
			rule := Put(subject, fmt.Sprint("v", acked), "york")
			remembered := func(v record.Reader) (record.Mutation, error) {
				m, err := rule(v)
				m.Request, m.Outcome = id, record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: subject}
				return m, err
			}
			deadline, stop := context.WithTimeout(context.Background(), HangTimeout)
			_, err := nodes[int(i)%len(nodes)].Update(deadline, subject, id, remembered)
			stop()
			if errors.Is(err, base.ErrUnavailable) || errors.Is(err, base.ErrOutcomeUnknown) {
				i-- // an election can outlast LeaderTimeout: the client makes the same request again
				continue
			}
			if err != nil {
				errs = append(errs, err)
				continue
			}
			acked++
			gap, last = max(gap, time.Since(last)), time.Now()
		}
		gap = max(gap, time.Since(last))
	})
	return func() (time.Duration, uint64, []error) {
		cancel()
		done.Wait()
		return gap, acked, errs
	}
}

// A leader with a slow disk transfers leadership under load, and regains it only after its quarantine.
func TestASlowLeaderHandsOver(t *testing.T) {
	testenv.SkipByDefault(t)
	t.Parallel()
	for name, faults := range map[string]diskfault.Faults{
		"slow":    {FsyncDelay: diskfault.Duration(300 * time.Millisecond)},
		"stalled": {FsyncDelay: diskfault.Duration(time.Hour)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			nodes := StartCluster(t, 3, disks.config)
			Populate(t, nodes[0], 30)
			Settle(t, nodes[0])
			sick, subject := Leading(t, nodes)
			end := writes(nodes, subject)
			disks.set(t, sick, faults)
			began := time.Now()
			others := func() (sum int) {
				for _, n := range nodes {
					if n != sick {
						sum += Led(n)
					}
				}
				return sum
			}
			Until(t, "others lead all shards", func() bool { return others() == 4 })
			handed := time.Since(began)
			writeWithout(t, nodes, sick, subject)
			Until(t, "the node says that it is slow", func() bool { return cluster.IsSlow(sick) })
			disks.set(t, sick, diskfault.Faults{})
			Until(t, "it leads again", func() bool { return !cluster.IsSlow(sick) && Led(sick) > 0 })
			gap, acked, errs := end()
			t.Logf("handed over after %v, longest gap between writes %v, %d written", handed.Round(time.Millisecond), gap.Round(time.Millisecond), acked)
			if len(errs) > 0 {
				t.Errorf("%d writes failed: %v", len(errs), errs[0])
			}
			// If the disk is merely slow, an election or the planner may act first.
			if name == "stalled" && handOversOf(t, sick) == 0 {
				t.Error("the watchdog handed nothing over")
			}
			for _, n := range nodes {
				if _, version := Get(t, n, subject, base.Freshness{}); version != acked {
					t.Errorf("%s: version %d after %d writes", n.Identity().Node, version, acked)
				}
			}
		})
	}
}

// writeWithout checks that the shard of a subject accepts a write through a healthy node while the sick one is still sick.
func writeWithout(t testing.TB, nodes []*cluster.Node, sick *cluster.Node, subject record.Subject) {
	t.Helper()
	healthy := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n != sick })]
	Update(t, healthy, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Appends: []record.Append{{Key: record.Key{Subject: subject, Table: Pictures}}}}, nil
	})
}

// runWithFaults runs a parallel subtest that gives a disk faults. A write that hangs or fails blocks while Pebble holds
// mutexes, which would stop simulated time, so those faults run in real time.
func runWithFaults(t *testing.T, name string, faults diskfault.Faults, test func(*testing.T)) {
	if !faults.Hangs && faults.WriteError == "" {
		RunSimulated(t, name, test)
		return
	}
	t.Run(name, func(t *testing.T) {
		testenv.SkipByDefault(t)
		t.Parallel()
		test(t)
	})
}

// A slow node transfers its leaderships, unless all nodes are slow. Every shard keeps a leader and accepts writes.
func TestAllNodesSlow(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
		nodes := StartCluster(t, 3, disks.config)
		Populate(t, nodes[0], 1)
		Settle(t, nodes[0])
		allLed := func() bool { return Led(nodes[0])+Led(nodes[1])+Led(nodes[2]) == 4 }
		for range 2 { // one may lose an election before it transfers anything
			Until(t, "all shards are led", allLed)
			n, _ := Leading(t, nodes)
			cluster.Quarantine(n)
			Until(t, "the slow one leads nothing", func() bool { return Led(n) == 0 })
		}
		// Check that the watchdog acted, and not only the planner. The counter increases after the new leader takes
		// over.
		Until(t, "the watchdog has handed something over", func() bool {
			return handOversOf(t, nodes[0])+handOversOf(t, nodes[1])+handOversOf(t, nodes[2]) > 0
		})
		for _, n := range nodes {
			cluster.Quarantine(n)
		}
		for _, n := range nodes {
			Until(t, "everybody has heard that all are slow", func() bool {
				count := 0
				for _, load := range n.Host().Peers.Loads() {
					if load.Slow {
						count++
					}
				}
				return count == len(nodes) && cluster.IsSlow(n)
			})
		}
		Until(t, "all shards are led", allLed)
		for _, n := range nodes {
			for _, s := range n.Table().Shards() {
				r := s.LocalLeader()
				if r == nil {
					continue
				}
				r.MarkStuck(true) // not even during a brief stall
				if to := r.Successor(); to.ID != "" {
					t.Errorf("%s would hand a shard over to %s, which is as slow", n.Identity().Node, to.ID)
				}
			}
		}
		Update(t, nodes[0], "s0", record.RequestID{1}, Put("s0", "still", "leeds"))
	})
}

// A leader that cannot write transfers to a slow node if there is no other.
func TestASlowNodeLeadsForOneThatCannotWrite(t *testing.T) {
	t.Parallel()
	little := uint64(1 << 19)
	for name, faults := range map[string]diskfault.Faults{"hangs": {Hangs: true}, "full": {AvailableBytes: &little}} {
		runWithFaults(t, name, faults, func(t *testing.T) {
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			nodes := StartCluster(t, 3, disks.config)
			Populate(t, nodes[0], 1)
			Settle(t, nodes[0])
			for _, n := range nodes {
				cluster.Quarantine(n)
			}
			Until(t, "everybody has heard that all are slow", func() bool {
				return !slices.ContainsFunc(nodes, func(n *cluster.Node) bool {
					return slices.ContainsFunc(nodes, func(of *cluster.Node) bool { return !n.Host().Peers.Loads()[of.Host().Server].Slow })
				})
			})
			sick, subject := Leading(t, nodes)
			end := writes(nodes, subject)
			disks.set(t, sick, faults)
			Until(t, "another leads the shard", func() bool {
				return slices.ContainsFunc(nodes, func(n *cluster.Node) bool {
					r := n.Table().ShardOf(subject).LocalLeader()
					return n != sick && r != nil && r.Established()
				})
			})
			writeWithout(t, nodes, sick, subject)
			if gap, _, errs := end(); SimulatedHost(t) != nil && gap > gapMost || len(errs) > 0 {
				t.Errorf("no write for %v, errors %v", gap, errs)
			}
		})
	}
}

// A replica prefers a healthy node as its snapshot source, because a quorum may depend on the transfer.
func TestASlowNodeIsTheLastToGiveItsState(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		Settle(t, nodes[0])
		from := &shard.SnapshotSources{Replica: nodes[0].Table().Shards()[1].Local()}
		near := nodes[slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Host().Server == from.Servers()[0] })]
		cluster.Quarantine(near)
		Until(t, "it is the last", func() bool {
			servers := from.Servers()
			return servers[0] != near.Host().Server && servers[len(servers)-1] == near.Host().Server
		})
	})
}

// A node with a full disk stays up, serves reads, gives up leadership without client errors, and recovers by itself.
func TestAFullDisk(t *testing.T) {
	t.Parallel()
	little, much := uint64(1<<19), uint64(1<<40)
	for name, faults := range map[string]diskfault.Faults{
		"low":   {AvailableBytes: &little},
		"full":  {WriteError: "ENOSPC"},
		"quota": {WriteError: "ENOSPC", AvailableBytes: &much},
	} {
		runWithFaults(t, name, faults, func(t *testing.T) {
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			nodes := StartCluster(t, 3, disks.config)
			Populate(t, nodes[0], 30)
			Settle(t, nodes[0])
			sick, subject := Leading(t, nodes)
			end := writes(nodes, subject)
			disks.set(t, sick, faults)
			began := time.Now()
			Until(t, "it is read-only", func() bool { return cluster.IsReadOnly(sick) })
			others := func() (sum int) {
				for _, n := range nodes {
					if n != sick {
						sum += Led(n)
					}
				}
				return sum
			}
			Until(t, "others lead all shards", func() bool { return others() == 4 })
			handed := time.Since(began)
			writeWithout(t, nodes, sick, subject)
			var reads atomic.Int64
			for i := range 30 {
				s := record.Subject(fmt.Sprint("s", i))
				if body, _ := Get(t, sick, s, base.Freshness{}); body != fmt.Sprintf("name%d|leeds", i) {
					t.Errorf("%s reads %q of %v", sick.Identity().Node, body, s)
				}
				reads.Add(1)
			}
			disks.set(t, sick, diskfault.Faults{})
			Until(t, "it takes writes and leads again", func() bool { return !cluster.IsReadOnly(sick) && Led(sick) > 0 })
			gap, acked, errs := end()
			t.Logf("%s: handed over after %v, longest gap between writes %v, %d written, %d read there", name, handed.Round(time.Millisecond), gap.Round(time.Millisecond), acked, reads.Load())
			if len(errs) > 0 {
				t.Errorf("%d writes failed: %v", len(errs), errs[0])
			}
			if SimulatedHost(t) != nil && gap > gapMost {
				t.Errorf("no write for %v", gap)
			}
			for _, n := range nodes {
				if _, version := Get(t, n, subject, base.Freshness{}); version != acked {
					t.Errorf("%s: version %d after %d writes", n.Identity().Node, version, acked)
				}
			}
		})
	}
}

// A leader with a full disk retries a failed transfer at once. Otherwise the shard would reject writes until raft
// allowed another transfer.
func TestAFullLeaderTriesAgain(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
		nodes := StartCluster(t, 3, disks.config)
		Populate(t, nodes[0], 1)
		Settle(t, nodes[0])
		sick, subject := Leading(t, nodes)
		for _, s := range sick.Table().Shards() {
			for _, other := range nodes {
				s.Local().AsLeader.Transfers.Note(other.Host().Server, time.Now())
			}
		}
		end := writes(nodes, subject)
		little := uint64(1 << 19)
		disks.set(t, sick, diskfault.Faults{AvailableBytes: &little})
		Until(t, "others lead all shards", func() bool { return Led(sick) == 0 })
		if gap, _, errs := end(); gap > gapMost || len(errs) > 0 {
			t.Errorf("no write for %v, errors %v", gap, errs)
		}
	})
}

// A standalone node's status explains how to add nodes, unless it is configured for one replica.
func TestStandaloneNodeExplainsHowToJoin(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		for voters, want := range map[int]bool{0: true, 1: false} {
			config := NodeConfig(t.TempDir())
			config.Voters = voters
			n := StartNode(t, config)
			defer CloseNode(t, n)
			s, err := n.Status(t.Context())
			if reported := slices.ContainsFunc(s.Problems, func(p placement.Problem) bool { return strings.Contains(p.Text, "start it again with join") }); err != nil || reported != want || !s.Healthy {
				t.Errorf("%d voters: %+v, %v", voters, s.Problems, err)
			}
		}
	})
}

// A standalone node with a full disk reports that, serves reads, and accepts writes again once space is freed.
func TestAFullDiskOfALoneNode(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
		config := NodeConfig(t.TempDir())
		disks.config(&config)
		n := StartNode(t, config)
		defer CloseNode(t, n)
		Update(t, n, "a", record.RequestID{}, Put("a", "ann", "leeds"))
		little := uint64(1 << 19)
		disks.set(t, n, diskfault.Faults{AvailableBytes: &little})
		Until(t, "it is read-only", func() bool { return cluster.IsReadOnly(n) })
		Until(t, "operators are told", func() bool {
			s, err := n.Status(t.Context())
			return err == nil && slices.ContainsFunc(s.Problems, func(p placement.Problem) bool { return strings.Contains(p.Text, "is read-only") })
		})
		_, err := n.Update(t.Context(), "a", record.RequestID{}, Put("a", "bob", "york"))
		var again *base.RetryError
		if !errors.Is(err, base.ErrReadOnly) || !errors.As(err, &again) || again.After <= 0 {
			t.Fatalf("a write on a full disk: %v", err)
		}
		if body, _ := Get(t, n, "a", base.Freshness{}); body != "ann|leeds" {
			t.Errorf("reads %q", body)
		}
		disks.set(t, n, diskfault.Faults{})
		Until(t, "it takes writes", func() bool { return !cluster.IsReadOnly(n) })
		Update(t, n, "a", record.RequestID{}, Put("a", "bob", "york"))
	})
}

// Closing a node with a full disk returns an error and loses no data.
func TestClosingOnAFullDisk(t *testing.T) {
	t.Parallel()
	much := uint64(1 << 40)
	disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
	config := NodeConfig(t.TempDir())
	disks.config(&config)
	n := StartNode(t, config)
	Update(t, n, "a", record.RequestID{}, Put("a", "ann", "leeds"))
	disks.set(t, n, diskfault.Faults{WriteError: "ENOSPC", AvailableBytes: &much})
	go func(n *cluster.Node) { _, _ = n.Update(t.Context(), "b", record.RequestID{}, Put("b", "bob", "york")) }(n)
	Until(t, "the write waits", func() bool { return cluster.IsOutOfSpace(n) })
	if err := n.Close(); !errors.Is(err, storage.ErrNoSpace) {
		t.Errorf("closing: %v", err)
	}
	disks.set(t, n, diskfault.Faults{})
	Until(t, "the folder is free", func() bool {
		var err error
		n, err = cluster.Start(t.Context(), config)
		return err == nil
	})
	defer CloseNode(t, n)
	if body, _ := Get(t, n, "a", base.Freshness{}); body != "ann|leeds" {
		t.Errorf("reads %q", body)
	}
}

// A node that starts on a full disk waits for space, even if a sync is the first operation to fail.
func TestStartingOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk, config := labdisk.New(nil, nil), NodeConfig(t.TempDir())
	config.FS = disk.FS
	CloseNode(t, StartNode(t, config))
	var removed atomic.Int32 // the checksum file, then one file per probe for space
	config.FS = probedFS{disk.FS, func() {
		if removed.Add(1) == 3 {
			_ = disk.Set(diskfault.Faults{})
		}
	}}
	if err := disk.Set(diskfault.Faults{WriteError: "ENOSPC", AvailableBytes: new(uint64(1 << 40))}); err != nil {
		t.Fatal(err)
	}
	CloseNode(t, StartNode(t, config))
}

// Appends wait for disk space on leaders and followers, unless the node is closing.
func TestAppendWaitsForRoom(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		closing, cancel := context.WithCancel(t.Context())
		cancel()
		if err := cluster.FullDisk().WaitForLogSpace(closing); !errors.Is(err, cluster.ErrFull) {
			t.Fatalf("appends to a full disk: %v", err)
		}
		n := StartNode(t, NodeConfig(t.TempDir()))
		defer CloseNode(t, n)
		r := n.Table().Shards()[1].Local()
		cluster.SetDiskFull(n)
		if err := (shard.WatchedLog{Log: discardLog{}, Replica: r}).Append(1, nil); err != nil { // the next watchdog check finds space
			t.Fatal(err)
		}
		if cluster.IsDiskFull(n) {
			t.Error("appended to a full disk")
		}
	})
}

// discardLog is a log that keeps nothing.
type discardLog struct{ *storage.Log }

func (discardLog) Append(uint64, [][]byte) error { return nil }

// probedFS calls a function for each removed file.
type probedFS struct {
	storage.FS
	removed func()
}

// Remove implements storage.FS.
func (fs probedFS) Remove(name string) error {
	fs.removed()
	return fs.FS.Remove(name)
}

// A disk with free blocks may be out of inodes or quota, so free space is confirmed by writing. Another failed log
// write would crash the node.
func TestFreeSpaceIsConfirmedByWriting(t *testing.T) {
	t.Parallel()
	much, tries := uint64(1<<40), 0
	disk := labdisk.New(nil, nil)
	config := NodeConfig(t.TempDir())
	config.Clock = shard.SystemClock{}
	config.FS = probedFS{disk.FS, func() {
		if tries++; tries == 3 {
			_ = disk.Set(diskfault.Faults{})
		}
	}}
	if err := disk.Set(diskfault.Faults{WriteError: "ENOSPC", AvailableBytes: &much}); err != nil {
		t.Fatal(err)
	}
	cluster.AwaitSpace(t.Context(), config)
	if disk.Faults().WriteError != "" {
		t.Error("it says that there is room, and nothing can be written")
	}
}
