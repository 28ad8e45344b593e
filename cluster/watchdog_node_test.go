package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/labdisk"
	"vertebra/storage"
	"vertebra/storage/record"
)

// faultyDisks gives each node a fault-injecting disk and short watchdog thresholds.
type faultyDisks struct {
	mu    sync.Mutex
	disks map[string]*labdisk.Disk
}

func (s *faultyDisks) config(c *Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	disk := labdisk.New(nil, nil)
	s.disks[c.NodeID] = disk
	c.FS, c.Shards = disk.FS, 3
	c.DiskFloorBytes = 1 << 20
	c.pace = shard.LatencyThresholds{
		Append: 100 * time.Millisecond, Apply: 10 * time.Second, Stalled: time.Second,
		Window: 3 * time.Second, Samples: 4,
		Quarantine: 3 * time.Second, QuarantineMost: 6 * time.Second, Forgotten: time.Minute,
	}
}

// set injects faults into a node's disk, and clears them before the node closes.
func (s *faultyDisks) set(t testing.TB, n *Node, f labdisk.Faults) {
	t.Helper()
	disk := s.disks[n.identity.Node]
	if err := disk.Set(f); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = disk.Set(labdisk.Faults{}) })
}

// led counts the shards that a node leads, the control group too.
func led(n *Node) (count int) {
	for _, s := range n.Shards() {
		if r := s.Local.Load(); r != nil && r.Established() {
			count++
		}
	}
	return count
}

// leading returns a node that leads a data shard, and a subject of it.
func leading(t testing.TB, nodes []*Node) (leader *Node, subject record.Subject) {
	t.Helper()
	until(t, "somebody leads", func() bool { // an election may be in progress
		for _, leader = range nodes {
			for i := range 100 {
				subject = record.Subject(fmt.Sprint("w", i))
				if r := leader.ShardOf(subject).LocalLeader(); r != nil && r.Established() {
					return true
				}
			}
		}
		return false
	})
	return leader, subject
}

// handOversOf returns the number of leadership transfers by a node's watchdog.
func handOversOf(t testing.TB, n *Node) (sum float64) {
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
func writes(nodes []*Node, subject record.Subject) (end func() (gap time.Duration, acked uint64, errs []error)) {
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
			rule := put(subject, fmt.Sprint("v", acked), "york")
			remembered := func(v record.Reader) (record.Mutation, error) {
				m, err := rule(v)
				m.Request, m.Outcome = id, record.Outcome{Status: 200, Version: m.Writes[0].Version, Subject: subject}
				return m, err
			}
			deadline, stop := context.WithTimeout(context.Background(), patience)
			_, err := nodes[int(i)%len(nodes)].Update(deadline, subject, id, remembered)
			stop()
			if errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown) {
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
	t.Parallel()
	for name, faults := range map[string]labdisk.Faults{
		"slow":    {FsyncDelay: labdisk.Duration(300 * time.Millisecond)},
		"stalled": {FsyncDelay: labdisk.Duration(time.Hour)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			nodes := startCluster(t, 3, disks.config)
			populate(t, nodes[0], 30)
			settle(t, nodes[0])
			sick, subject := leading(t, nodes)
			end := writes(nodes, subject)
			disks.set(t, sick, faults)
			began := time.Now()
			others := func() (sum int) {
				for _, n := range nodes {
					if n != sick {
						sum += led(n)
					}
				}
				return sum
			}
			until(t, "others lead all shards", func() bool { return others() == 4 })
			handed := time.Since(began)
			writeWithout(t, nodes, sick, subject)
			until(t, "the node says that it is slow", func() bool { return sick.watch.slow.Load() })
			disks.set(t, sick, labdisk.Faults{})
			until(t, "it leads again", func() bool { return !sick.watch.slow.Load() && led(sick) > 0 })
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
				if _, version := get(t, n, subject, Freshness{}); version != acked {
					t.Errorf("%s: version %d after %d writes", n.identity.Node, version, acked)
				}
			}
		})
	}
}

// writeWithout checks that the shard of a subject accepts a write through a healthy node while the sick one is still sick.
func writeWithout(t testing.TB, nodes []*Node, sick *Node, subject record.Subject) {
	t.Helper()
	healthy := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n != sick })]
	decide(t, healthy, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
		return record.Mutation{Appends: []record.Append{{Key: record.Key{Subject: subject, Table: pictures}}}}, nil
	})
}

// runWithFaults runs a parallel subtest that gives a disk faults. A write that hangs or fails blocks while Pebble holds
// mutexes, which would stop simulated time, so those faults run in real time.
func runWithFaults(t *testing.T, name string, faults labdisk.Faults, test func(*testing.T)) {
	if !faults.Hangs && faults.WriteError == "" {
		runSimulated(t, name, test)
		return
	}
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		test(t)
	})
}

// slow quarantines a node for an hour, as if its disk had been slow.
func slow(n *Node) {
	n.watch.mu.Lock()
	defer n.watch.mu.Unlock()
	n.watch.pacer.Quarantined, n.watch.pacer.Until = shard.SlowAppend, time.Now().Add(time.Hour)
}

// A slow node transfers its leaderships, unless all nodes are slow. Every shard keeps a leader and accepts writes.
func TestAllNodesSlow(t *testing.T) {
	simulate(t, func(t *testing.T) {
		disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
		nodes := startCluster(t, 3, disks.config)
		populate(t, nodes[0], 1)
		settle(t, nodes[0])
		allLed := func() bool { return led(nodes[0])+led(nodes[1])+led(nodes[2]) == 4 }
		for range 2 { // one may lose an election before it transfers anything
			until(t, "all shards are led", allLed)
			n, _ := leading(t, nodes)
			slow(n)
			until(t, "the slow one leads nothing", func() bool { return led(n) == 0 })
		}
		// Check that the watchdog acted, and not only the planner. The counter increases after the new leader takes
		// over.
		until(t, "the watchdog has handed something over", func() bool {
			return handOversOf(t, nodes[0])+handOversOf(t, nodes[1])+handOversOf(t, nodes[2]) > 0
		})
		for _, n := range nodes {
			slow(n)
		}
		for _, n := range nodes {
			until(t, "everybody has heard that all are slow", func() bool {
				count := 0
				for _, load := range n.Peers.Loads() {
					if load.Slow {
						count++
					}
				}
				return count == len(nodes) && n.watch.slow.Load()
			})
		}
		until(t, "all shards are led", allLed)
		for _, n := range nodes {
			for _, s := range n.Shards() {
				r := s.LocalLeader()
				if r == nil {
					continue
				}
				r.Pace.Mark(true) // not even during a brief stall
				if to := r.Successor(); to.ID != "" {
					t.Errorf("%s would hand a shard over to %s, which is as slow", n.identity.Node, to.ID)
				}
			}
		}
		decide(t, nodes[0], "s0", record.RequestID{1}, put("s0", "still", "leeds"))
	})
}

// A leader that cannot write transfers to a slow node if there is no other.
func TestASlowNodeLeadsForOneThatCannotWrite(t *testing.T) {
	t.Parallel()
	little := uint64(1 << 19)
	for name, faults := range map[string]labdisk.Faults{"hangs": {Hangs: true}, "full": {AvailableBytes: &little}} {
		runWithFaults(t, name, faults, func(t *testing.T) {
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			nodes := startCluster(t, 3, disks.config)
			populate(t, nodes[0], 1)
			settle(t, nodes[0])
			for _, n := range nodes {
				slow(n)
			}
			until(t, "everybody has heard that all are slow", func() bool {
				return !slices.ContainsFunc(nodes, func(n *Node) bool {
					return slices.ContainsFunc(nodes, func(of *Node) bool { return !n.Peers.Loads()[of.Server].Slow })
				})
			})
			sick, subject := leading(t, nodes)
			end := writes(nodes, subject)
			disks.set(t, sick, faults)
			until(t, "another leads the shard", func() bool {
				return slices.ContainsFunc(nodes, func(n *Node) bool {
					r := n.ShardOf(subject).LocalLeader()
					return n != sick && r != nil && r.Established()
				})
			})
			writeWithout(t, nodes, sick, subject)
			if gap, _, errs := end(); simulatedHost(t) != nil && gap > gapMost || len(errs) > 0 {
				t.Errorf("no write for %v, errors %v", gap, errs)
			}
		})
	}
}

// A replica prefers a healthy node as its snapshot source, because a quorum may depend on the transfer.
func TestASlowNodeIsTheLastToGiveItsState(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		settle(t, nodes[0])
		from := &shard.SnapshotSources{Replica: nodes[0].Shards()[1].Local.Load()}
		near := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.Server == from.Servers()[0] })]
		slow(near)
		until(t, "it is the last", func() bool {
			servers := from.Servers()
			return servers[0] != near.Server && servers[len(servers)-1] == near.Server
		})
	})
}

// A node with a full disk stays up, serves reads, gives up leadership without client errors, and recovers by itself.
func TestAFullDisk(t *testing.T) {
	t.Parallel()
	little, much := uint64(1<<19), uint64(1<<40)
	for name, faults := range map[string]labdisk.Faults{
		"low":   {AvailableBytes: &little},
		"full":  {WriteError: "ENOSPC"},
		"quota": {WriteError: "ENOSPC", AvailableBytes: &much},
	} {
		runWithFaults(t, name, faults, func(t *testing.T) {
			disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
			nodes := startCluster(t, 3, disks.config)
			populate(t, nodes[0], 30)
			settle(t, nodes[0])
			sick, subject := leading(t, nodes)
			end := writes(nodes, subject)
			disks.set(t, sick, faults)
			began := time.Now()
			until(t, "it is read-only", func() bool { return sick.watch.readOnly.Load() })
			others := func() (sum int) {
				for _, n := range nodes {
					if n != sick {
						sum += led(n)
					}
				}
				return sum
			}
			until(t, "others lead all shards", func() bool { return others() == 4 })
			handed := time.Since(began)
			writeWithout(t, nodes, sick, subject)
			var reads atomic.Int64
			for i := range 30 {
				s := record.Subject(fmt.Sprint("s", i))
				if body, _ := get(t, sick, s, Freshness{}); body != fmt.Sprintf("name%d|leeds", i) {
					t.Errorf("%s reads %q of %v", sick.identity.Node, body, s)
				}
				reads.Add(1)
			}
			disks.set(t, sick, labdisk.Faults{})
			until(t, "it takes writes and leads again", func() bool { return !sick.watch.readOnly.Load() && led(sick) > 0 })
			gap, acked, errs := end()
			t.Logf("%s: handed over after %v, longest gap between writes %v, %d written, %d read there", name, handed.Round(time.Millisecond), gap.Round(time.Millisecond), acked, reads.Load())
			if len(errs) > 0 {
				t.Errorf("%d writes failed: %v", len(errs), errs[0])
			}
			if simulatedHost(t) != nil && gap > gapMost {
				t.Errorf("no write for %v", gap)
			}
			for _, n := range nodes {
				if _, version := get(t, n, subject, Freshness{}); version != acked {
					t.Errorf("%s: version %d after %d writes", n.identity.Node, version, acked)
				}
			}
		})
	}
}

// A leader with a full disk retries a failed transfer at once. Otherwise the shard would reject writes until raft
// allowed another transfer.
func TestAFullLeaderTriesAgain(t *testing.T) {
	simulate(t, func(t *testing.T) {
		disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
		nodes := startCluster(t, 3, disks.config)
		populate(t, nodes[0], 1)
		settle(t, nodes[0])
		sick, subject := leading(t, nodes)
		for _, s := range sick.Shards() {
			for _, other := range nodes {
				s.Local.Load().AsLeader.Transfers.Note(other.Server, time.Now())
			}
		}
		end := writes(nodes, subject)
		little := uint64(1 << 19)
		disks.set(t, sick, labdisk.Faults{AvailableBytes: &little})
		until(t, "others lead all shards", func() bool { return led(sick) == 0 })
		if gap, _, errs := end(); gap > gapMost || len(errs) > 0 {
			t.Errorf("no write for %v, errors %v", gap, errs)
		}
	})
}

// A standalone node's status explains how to add nodes, unless it is configured for one replica.
func TestALoneNodeSaysHowOthersJoin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		for voters, want := range map[int]bool{0: true, 1: false} {
			config := testConfig(t.TempDir())
			config.Voters = voters
			n := startNode(t, config)
			defer closeNode(t, n)
			s, err := n.Status(t.Context())
			if told := slices.ContainsFunc(s.Problems, func(p placement.Problem) bool { return strings.Contains(p.Text, "start it again with join") }); err != nil || told != want || !s.Healthy {
				t.Errorf("%d voters: %+v, %v", voters, s.Problems, err)
			}
		}
	})
}

// A standalone node with a full disk reports that, serves reads, and accepts writes again once space is freed.
func TestAFullDiskOfALoneNode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
		config := testConfig(t.TempDir())
		disks.config(&config)
		n := startNode(t, config)
		defer closeNode(t, n)
		decide(t, n, "a", record.RequestID{}, put("a", "ann", "leeds"))
		little := uint64(1 << 19)
		disks.set(t, n, labdisk.Faults{AvailableBytes: &little})
		until(t, "it is read-only", func() bool { return n.watch.readOnly.Load() })
		until(t, "operators are told", func() bool {
			s, err := n.Status(t.Context())
			return err == nil && slices.ContainsFunc(s.Problems, func(p placement.Problem) bool { return strings.Contains(p.Text, "is read-only") })
		})
		_, err := n.Update(t.Context(), "a", record.RequestID{}, put("a", "bob", "york"))
		var again *RetryError
		if !errors.Is(err, ErrReadOnly) || !errors.As(err, &again) || again.After <= 0 {
			t.Fatalf("a write on a full disk: %v", err)
		}
		if body, _ := get(t, n, "a", Freshness{}); body != "ann|leeds" {
			t.Errorf("reads %q", body)
		}
		disks.set(t, n, labdisk.Faults{})
		until(t, "it takes writes", func() bool { return !n.watch.readOnly.Load() })
		decide(t, n, "a", record.RequestID{}, put("a", "bob", "york"))
	})
}

// Closing a node with a full disk returns an error and loses no data.
func TestClosingOnAFullDisk(t *testing.T) {
	t.Parallel()
	much := uint64(1 << 40)
	disks := &faultyDisks{disks: map[string]*labdisk.Disk{}}
	config := testConfig(t.TempDir())
	disks.config(&config)
	n := startNode(t, config)
	decide(t, n, "a", record.RequestID{}, put("a", "ann", "leeds"))
	disks.set(t, n, labdisk.Faults{WriteError: "ENOSPC", AvailableBytes: &much})
	go func(n *Node) { _, _ = n.Update(t.Context(), "b", record.RequestID{}, put("b", "bob", "york")) }(n)
	until(t, "the write waits", n.watch.outOfSpace.Load)
	if err := n.Close(); !errors.Is(err, storage.ErrNoSpace) {
		t.Errorf("closing: %v", err)
	}
	disks.set(t, n, labdisk.Faults{})
	until(t, "the folder is free", func() bool {
		var err error
		n, err = Start(t.Context(), config)
		return err == nil
	})
	defer closeNode(t, n)
	if body, _ := get(t, n, "a", Freshness{}); body != "ann|leeds" {
		t.Errorf("reads %q", body)
	}
}

// A node that starts on a full disk waits for space, even if a sync is the first operation to fail.
func TestStartingOnAFullDisk(t *testing.T) {
	t.Parallel()
	disk, config := labdisk.New(nil, nil), testConfig(t.TempDir())
	config.FS = disk.FS
	closeNode(t, startNode(t, config))
	var removed atomic.Int32 // the checksum file, then one file per probe for space
	config.FS = probedFS{disk.FS, func() {
		if removed.Add(1) == 3 {
			_ = disk.Set(labdisk.Faults{})
		}
	}}
	if err := disk.Set(labdisk.Faults{WriteError: "ENOSPC", AvailableBytes: new(uint64(1 << 40))}); err != nil {
		t.Fatal(err)
	}
	closeNode(t, startNode(t, config))
}

// Appends wait for disk space on leaders and followers, unless the node is closing.
func TestAppendWaitsForRoom(t *testing.T) {
	simulate(t, func(t *testing.T) {
		closing, cancel := context.WithCancel(t.Context())
		cancel()
		unwatched := watchdog{room: shard.DiskState{Full: true}} // a running watchdog would reset this state
		if err := unwatched.WaitForLogSpace(closing); !errors.Is(err, errFull) {
			t.Fatalf("appends to a full disk: %v", err)
		}
		n := startNode(t, testConfig(t.TempDir()))
		defer closeNode(t, n)
		r := n.Shards()[1].Local.Load()
		w := &n.watch
		w.mu.Lock()
		w.room.Full = true
		w.mu.Unlock()
		if err := (shard.WatchedLog{Log: discardLog{}, Replica: r}).Append(1, nil); err != nil { // the next watchdog check finds space
			t.Fatal(err)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.room.Full {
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
	config := testConfig(t.TempDir())
	config.Clock = shard.SystemClock{}
	config.FS = probedFS{disk.FS, func() {
		if tries++; tries == 3 {
			_ = disk.Set(labdisk.Faults{})
		}
	}}
	n := &Node{config: config, Host: shard.Host{Log: slog.New(slog.DiscardHandler), Background: shard.Background{Ctx: t.Context()}}}
	n.watch.begin(n)
	if err := disk.Set(labdisk.Faults{WriteError: "ENOSPC", AvailableBytes: &much}); err != nil {
		t.Fatal(err)
	}
	n.watch.awaitSpace()
	if disk.Faults().WriteError != "" {
		t.Error("it says that there is room, and nothing can be written")
	}
}
