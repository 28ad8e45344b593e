package cluster_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/control"
	"vertebra/cluster/jobs"
	"vertebra/cluster/recovery"
	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// awaitSplitCleanup waits until every replica has removed the postings and documents of slots that it no longer owns, and checks
// the nodes' consistency.
func awaitSplitCleanup(t testing.TB, nodes ...*cluster.Node) {
	t.Helper()
	for _, n := range nodes {
		AwaitReady(t, n)
		Until(t, n.Identity().Node+" has removed what its shards gave away", func() bool {
			return !slices.ContainsFunc(n.Table().Shards()[1:], func(s *shard.Shard) bool {
				r := s.Local()
				if r == nil {
					return false
				}
				copied := r.Group() == nil || r.Group().LastIndex() < r.State.AppliedIndex() // a snapshot may briefly be ahead of the log
				return copied || r.State.Bounds().MigratingKeys() || !r.IsSearchable()
			})
		})
		AwaitReady(t, n)
		report, err := n.Check(t.Context(), cluster.CheckOptions{OnFinding: func(f string) { t.Error(n.Identity().Node, f) }})
		if err != nil || report.Indexed > report.Records {
			t.Errorf("%s: %+v, %v", n.Identity().Node, report, err)
		}
	}
}

// traffic writes records with events, and reads and searches them through all nodes. Each subject has one writer, so
// every response can be checked immediately.
type traffic struct {
	t        *testing.T
	nodes    func() []*cluster.Node
	versions [trafficPeople]atomic.Uint64 // last acknowledged
	rounds   atomic.Int64
	ended    atomic.Bool
	clients  sync.WaitGroup
}

const trafficPeople, trafficClients = 48, 4

func trafficSubject(i int) record.Subject { return record.Subject(fmt.Sprint("p", i)) }

func beginTraffic(t *testing.T, nodes func() []*cluster.Node) *traffic {
	c := &traffic{t: t, nodes: nodes}
	for i := range trafficPeople {
		Emit(t, nodes()[0], trafficSubject(i), "1", "m"+fmt.Sprint(i%3))
		c.versions[i].Store(1)
	}
	for client := range trafficClients {
		c.clients.Go(func() {
			for !c.ended.Load() && !t.Failed() {
				c.round(client + trafficClients*rand.N(trafficPeople/trafficClients))
				c.rounds.Add(1)
				if SimulatedHost(t) != nil {
					ThinkTime(t, testenv.Size(100*time.Millisecond, 20*time.Millisecond))
				}
			}
		})
	}
	t.Cleanup(c.end)
	return c
}

func (c *traffic) end() { c.ended.Store(true); c.clients.Wait() }

// do sends a request to any node. It retries only if a shard has lost its leader.
func (c *traffic) do(what string, request func(*cluster.Node) error) {
	for !c.t.Failed() {
		nodes := c.nodes()
		began := time.Now()
		err := request(nodes[rand.N(len(nodes))])
		if took := time.Since(began); took > time.Second {
			c.t.Logf("a %s took %v", what, took)
		}
		if err == nil {
			return
		}
		lost := errors.Is(err, base.ErrUnavailable) || errors.Is(err, base.ErrOutcomeUnknown)
		if !lost || len(nodes) == 1 {
			c.t.Errorf("%s: %v", what, err)
		} else {
			c.t.Logf("%s is made again: %v", what, err)
			Pause(c.t, time.Millisecond)
		}
	}
}

func (c *traffic) round(i int) {
	ctx, subject, next := c.t.Context(), trafficSubject(i), c.versions[i].Load()+1
	var id record.RequestID
	binary.LittleEndian.PutUint64(id[:], rand.Uint64())
	var written base.TxnResult
	c.do("write", func(n *cluster.Node) (err error) {
		written, err = n.Update(ctx, subject, id, func(v record.Reader) (record.Mutation, error) {
			m, err := EmitRule(subject, fmt.Sprint(next), "m"+fmt.Sprint(i%3))(v)
			m.Request = id
			return m, err
		})
		return err
	})
	c.versions[i].Store(next)
	read := func(i int, open func(*cluster.Node) (*cluster.View, error)) {
		least := c.versions[i].Load()
		c.do("read", func(n *cluster.Node) error {
			v, err := open(n)
			if err != nil {
				return err
			}
			defer v.Close()
			found, _, err := v.Get(PatientKey(trafficSubject(i)))
			if err == nil && (found.Version < least || found.Version > c.versions[i].Load()+1) {
				c.t.Errorf("%s reads version %d of person %d, after %d was acknowledged", n.Identity().Node, found.Version, i, least)
			}
			return err
		})
	}
	read(i, func(n *cluster.Node) (*cluster.View, error) {
		return n.View(ctx, subject, base.Freshness{Level: base.Positioned, Position: written.Position})
	})
	other := rand.N(trafficPeople)
	read(other, func(n *cluster.Node) (*cluster.View, error) {
		return n.View(ctx, trafficSubject(other), base.Freshness{})
	})
	read(other, func(n *cluster.Node) (*cluster.View, error) { // alternate between postings (name) and bleve (town)
		q, _ := ParseQuery([]byte([]string{"100 1 ann", "100 2 leeds"}[next%2]))
		found, err := n.Search(ctx, q, base.Freshness{})
		if err != nil {
			return nil, err
		}
		if len(found.Matches) != trafficPeople {
			c.t.Errorf("%s finds %d of %d by %s", n.Identity().Node, len(found.Matches), trafficPeople, q.Args)
		}
		return n.ViewAtSearch(ctx, found, trafficSubject(other))
	})
}

// goOn waits until the clients have completed some more rounds.
func (c *traffic) goOn() {
	c.t.Helper()
	enough := c.rounds.Load() + 20
	Until(c.t, "the clients go on", func() bool { return c.rounds.Load() >= enough || c.t.Failed() })
}

// verify stops the traffic and checks that versions and mailboxes reflect each acknowledged write once, in order.
func (c *traffic) verify() {
	c.t.Helper()
	c.end()
	n, total := c.nodes()[0], 0
	for i := range trafficPeople {
		total += int(c.versions[i].Load())
	}
	var lines []string
	Until(c.t, "all events have arrived", func() bool {
		lines = slices.Concat(Inbox(c.t, n, "m0"), Inbox(c.t, n, "m1"), Inbox(c.t, n, "m2"))
		return len(lines) >= total || c.t.Failed()
	})
	for i := range trafficPeople {
		var got, want []string
		for _, line := range lines {
			if version, is := strings.CutPrefix(line, string(trafficSubject(i))+" "); is {
				got = append(got, version)
			}
		}
		for version := range c.versions[i].Load() {
			want = append(want, fmt.Sprint(version+1))
		}
		if _, version := Get(c.t, n, trafficSubject(i), base.Freshness{}); int(version) != len(want) || !slices.Equal(got, want) {
			c.t.Errorf("person %d has version %d and the events %v, after %d writes", i, version, got, len(want))
		}
	}
}

// A standalone node splits from one shard to four under traffic without failing a request, and reopens them all.
func TestSplitOfALoneNode(t *testing.T) {
	t.Parallel()
	config := NodeConfig(t.TempDir())
	OneShard(&config)
	WithAlarms(&config)
	NewMail().Configure(&config)
	n := StartNode(t, config)
	t.Cleanup(func() { CloseNode(t, n) })
	remembered := func(subject record.Subject) base.TxnFunc {
		return func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Request: record.RequestID{7}, Appends: []record.Append{{Key: record.Key{Subject: subject, Table: Pictures}}}}, nil
		}
	}
	positions := map[record.Subject]base.Position{}
	for i := range 16 {
		subject := record.Subject(fmt.Sprint("a", i))
		SetAlarm(t, n, AlarmKey(subject, "x"), "3600")
		positions[subject] = Update(t, n, subject, record.RequestID{7}, remembered(subject)).Position
	}
	clients := beginTraffic(t, func() []*cluster.Node { return []*cluster.Node{n} })
	Split(t, n, 1)
	Split(t, n, 1, 2)
	clients.goOn()
	clients.verify()
	awaitSplitCleanup(t, n)
	CloseNode(t, n)

	n = StartNode(t, config)
	if fmt.Sprint(n.Table().Claims()) != "[{0 0 4096 4096} {1 2 0 1023} {2 2 2048 3071} {3 2 1024 2047} {4 2 3072 4095}]" {
		t.Errorf("the shards are %v", n.Table().Claims())
	}
	clients.verify()
	AdvanceClock(t, n, 2*time.Hour)
	for subject, position := range positions {
		if lines := FiredAlarms(t, n, subject); len(lines) != 1 {
			t.Errorf("a timer from before the splits has fired %d times", len(lines))
		}
		Get(t, n, subject, base.Freshness{Level: base.Positioned, Position: position})
	}
	for subject := range positions {
		if Update(t, n, subject, record.RequestID{7}, remembered(subject)).Replay == nil {
			t.Error("a request from before the splits is not remembered")
		}
	}
	never := base.Position{}.With(base.LogPosition{Shard: n.Shard("a0"), Generation: 3, Index: 1})
	if _, err := n.View(t.Context(), "a0", base.Freshness{Level: base.Positioned, Position: never}); !errors.Is(err, base.ErrBadPosition) {
		t.Errorf("a position of a generation that there never was: %v", err)
	}
}

// Deliveries queued before a split precede later ones in both halves, wherever their queue ends up, and across a second
// split. Earlier events can still be replayed.
func TestSplitKeepsTheOrderOfWaitingDeliveries(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n, p := StartMailNode(t, OneShard)
		mailboxes := make([]string, 2) // one with its queue in each half
		for i := 0; slices.Contains(mailboxes, ""); i++ {
			mailboxes[jobs.TargetKey(n.Table().ShardByID(1).Claim(), record.Subject(fmt.Sprint("m", i))).Slot()/(record.Slots/2)] = fmt.Sprint("m", i)
		}
		const people = 12
		tellAll := func(text string) {
			for i := range people {
				Emit(t, n, trafficSubject(i), text, mailboxes...)
			}
		}
		shut := func(closed bool) {
			for _, m := range mailboxes {
				p.SetClosed(record.Subject(m), closed)
			}
		}
		began := n.Now()
		shut(true)
		tellAll("1")
		Split(t, n, 1)
		tellAll("2")
		Split(t, n, 1, 2)
		shut(false) // new events could now overtake the queued ones
		tellAll("3")
		for _, m := range mailboxes {
			var lines []string
			Until(t, "all has arrived", func() bool {
				AdvanceClock(t, n, time.Hour)
				lines = Inbox(t, n, record.Subject(m))
				return len(lines) >= 3*people
			})
			for i := range people {
				of := string(trafficSubject(i))
				got := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, of+" ") })
				if !slices.Equal(got, []string{of + " 1", of + " 2", of + " 3"}) {
					t.Errorf("%s has %q", m, got)
				}
			}
		}
		if again, err := n.Jobs().Replay(t.Context(), record.Subject(mailboxes[0]), began); again != 3*people || err != nil {
			t.Errorf("%d are replayed: %v", again, err)
		}
	})
}

// Three nodes split under traffic, while a fourth that holds no shard takes requests too. The fourth then gets replicas of shards
// whose logs begin before their splits.
func TestSplitOfThreeNodes(t *testing.T) {
	t.Parallel()
	for _, leases := range []bool{false, true} {
		RunSimulated(t, fmt.Sprint("leases ", leases), func(t *testing.T) {
			if !leases {
				testenv.SkipIfShort(t)
			}
			changes := []func(*cluster.Config){OneShard, NewMail().Configure, func(c *cluster.Config) { c.ReadLeases = leases }}
			nodes := StartCluster(t, 3, changes...)
			nodes = append(nodes, StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", changes...)))
			clients := beginTraffic(t, func() []*cluster.Node { return nodes })
			Split(t, nodes[1], 1)
			clients.goOn()
			Split(t, nodes[2], 1, 2)
			clients.goOn()
			RetryUntilLeader(t, func() error { return nodes[0].AddNode(t.Context(), "n4") })
			RetryUntilLeader(t, func() error { return nodes[0].SetReplicas(t.Context(), 4, false) })
			Until(t, "the fourth node has all shards", func() bool { return len(LocalShards(nodes[3])) == 4 })
			Settle(t, nodes[0])
			clients.verify()
			awaitSplitCleanup(t, nodes...)
			CompareAll(t, nodes[3])
			// Replaying that log would write slots that the node's other replicas own.
			if copies := len(metricsNamed(t, nodes[3], "vertebra_cluster_snapshot_pulled_bytes")); copies < 4 {
				t.Errorf("the fourth node has copied the state of only %d of 4 shards", copies)
			}
		})
	}
}

// A node that was down for two splits applies them on its return, or receives snapshots if the log is compacted. The
// cluster can then be recovered from its data directory alone.
func TestSplitWhileANodeIsAway(t *testing.T) {
	t.Parallel()
	for name, log := range map[string]func(*cluster.Config){"by the log": OneShard, "by copies": CompactOften} {
		RunSimulated(t, name, func(t *testing.T) {
			const people = 60
			nodes := StartCluster(t, 3, log, OneShard)
			Populate(t, nodes[0], people)
			Settle(t, nodes[0])
			config := nodes[2].Config()
			CloseNode(t, nodes[2])
			Split(t, nodes[0], 1)
			Populate(t, nodes[0], people)
			Split(t, nodes[0], 2)
			Populate(t, nodes[0], people)
			config.Network = NetworkConfig(t, t.TempDir(), "n3", ListenAt(t, config.Network.PeerAddress)).Network
			nodes[2] = StartJoining(t, nodes[0], config)
			CheckAllPatients(t, nodes, people)
			Until(t, "it has all shards", func() bool { return len(LocalShards(nodes[2])) == 3 })
			awaitSplitCleanup(t, nodes...)
			CompareAll(t, nodes[2])
			for _, n := range nodes {
				CloseNode(t, n)
			}
			if err := recovery.Recover(t.Context(), config.Dir, nil); err != nil {
				t.Fatal(err)
			}
			config.Network = NetworkConfig(t, t.TempDir(), "n3").Network
			alone := StartNode(t, config)
			defer CloseNode(t, alone)
			Split(t, alone, 3)
			CheckAllPatients(t, []*cluster.Node{alone}, people)
		})
	}
}

// After a power loss at any step of a split, the node completes the split and has every acknowledged write.
func TestSplitSurvivesALossOfPower(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 40
		config := NodeConfig(t.TempDir())
		OneShard(&config)
		disk := storage.NewCrashableMemFS()
		config.FS = disk
		n := StartNode(t, config)
		crashes := map[string]*storage.CrashableFS{}
		crash := func(step string) { // capture the disk before and after a flush
			crashes[step] = storage.CrashClone(disk, 50, 1)
			if err := n.Host().Store.Flush(); err != nil {
				t.Fatal(err)
			}
			crashes[step+", flushed"] = storage.CrashClone(disk, 0, 1)
		}
		Populate(t, n, people)
		parent := n.Table().ShardByID(1).Local()
		resume := parent.StallResize()
		planned := BeginSplit(t, n, 1)
		Until(t, "the keys are copied", func() bool { return parent.State.Bounds().PendingChild != 0 && !parent.State.Bounds().MigratingKeys() })
		crash("copied")
		cluster.ReplicasLock(n).Lock() // keep the new shard from opening
		resume()
		Until(t, "the split is visible", func() bool { return n.Table().ShardByID(2) != nil })
		crash("split")
		born, err := n.Host().Store.Replica(2, n.Table().ShardByID(2).Claim().Bounds())
		if err == nil {
			err = shard.SeedLog(n.Host().Store, born)
		}
		crashes["seeded"] = storage.CrashClone(disk, 0, 1)
		cluster.ReplicasLock(n).Unlock()
		if err != nil {
			t.Fatal(err)
		}
		Populate(t, n, people)
		crash("written to")
		CloseNode(t, n)
		for step, disk := range crashes {
			t.Log("power lost at the step:", step)
			config.FS = disk
			if err := os.RemoveAll(config.Dir); err != nil { // the search index is on the real disk
				t.Fatal(err)
			}
			n := StartNode(t, config)
			AwaitSplit(t, n, planned)
			AwaitReady(t, n)
			CheckAllPatients(t, []*cluster.Node{n}, people)
			awaitSplitCleanup(t, n)
			CloseNode(t, n)
		}
	})
}

// A backup taken during a split completes the split when restored. After a split, the schedule takes new base backups,
// which still record the cluster's original shards.
func TestBackupsAcrossASplit(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 200
		n, job := StartPopulated(t, people), backup.Job{Archive: t.TempDir()}
		a := OpenArchive(t, job.Archive, nil)
		TakeBackup(t, n, job)
		parent := n.Table().ShardByID(1).Local()
		resume := parent.StallResize()
		planned := BeginSplit(t, n, 1)
		Until(t, "the keys are copied", func() bool { return parent.State.Bounds().PendingChild != 0 && !parent.State.Bounds().MigratingKeys() })
		during := TakeBackup(t, n, job)
		RetryUntilLeader(t, func() error {
			return n.Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: job.Archive, Every: time.Hour, Keep: time.Hour})
		})
		resume()
		AwaitSplit(t, n, planned)
		Until(t, "a backup has both halves", func() bool {
			m, err := a.Find(t.Context(), archive.Choice{})
			return err == nil && len(m.Cut.Shards) == 4
		})
		for _, want := range []archive.Choice{{Backup: during.ID}, {}} {
			restored := RestoreStandalone(t, RestoreOptionsFor(t, a, want))
			AwaitSplit(t, restored, planned)
			CheckAllPatients(t, []*cluster.Node{restored}, people)
			awaitSplitCleanup(t, restored)
			if !slices.Equal(restored.Table().Claims(), n.Table().Claims()) || restored.BootstrapInfo().Shards != 2 {
				t.Errorf("%+v has %v, and began with %d shards", want, restored.Table().Claims(), restored.BootstrapInfo().Shards)
			}
		}
	})
}

func TestInvalidOperatorRequests(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 2, OneShard, func(c *cluster.Config) {
			c.Voters = 2
		})
		n := nodes[0]
		Settle(t, n)
		_, unknown := n.SplitShard(t.Context(), 9)
		for err, want := range map[error]string{
			unknown:                              "no such shard",
			n.SetReplicas(t.Context(), 3, false): "there are 2",
			n.SetReplicas(t.Context(), 0, true):  "at least one",
			n.SetReplicas(t.Context(), 1, false): "--yes",
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
		RetryUntilLeader(t, func() error { return n.SetReplicas(t.Context(), 1, true) })
		Until(t, "the shard has one replica", func() bool { return len(LocalShards(nodes[0]))+len(LocalShards(nodes[1])) == 1 })
	})
}

// A comparison that begins as soon as a split has made a shard waits until the placement names its replicas.
func TestComparingRightAfterASplit(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		n := StartCluster(t, 1, func(c *cluster.Config) { c.Shards, c.Voters = 1, 1 })[0]
		planned := BeginSplit(t, n, 1)
		Until(t, "the shard is made", func() bool { return n.Table().ShardByID(base.ShardID(planned.New)) != nil })
		err := n.CompareReplicas(t.Context(), func(c control.Comparison) {
			if c.Err != nil {
				t.Errorf("shard %d: %v", c.Shard, c.Err)
			}
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// If a split separates a mutation's two slots between its read and its proposal, the whole mutation is rejected and the
// transaction is retried.
func TestSplitPartsAMutation(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		OneShard(&config)
		n := StartNode(t, config)
		t.Cleanup(func() { CloseNode(t, n) })
		var halves [2]record.Subject
		for i := 0; halves[0] == "" || halves[1] == ""; i++ {
			halves[trafficSubject(i).Slot()/(record.Slots/2)] = trafficSubject(i)
		}
		Emit(t, n, halves[0], "1", "m")
		if !n.SameShard(halves[0], halves[1]) {
			t.Fatal("two subjects of the only shard are not together")
		}
		apart, once := errors.New("apart"), sync.OnceFunc(func() { Split(t, n, 1) })
		_, err := n.Update(t.Context(), halves[0], record.RequestID{}, func(r record.Reader) (m record.Mutation, _ error) {
			if !r.(*cluster.View).Covers(halves[1]) {
				return m, apart
			}
			once()
			for _, subject := range halves {
				m.Writes = append(m.Writes, record.Write{Key: record.Key{Subject: subject, Table: Pictures}, Version: 1})
			}
			return m, nil
		})
		if !errors.Is(err, apart) || n.Shard(halves[0]) == n.Shard(halves[1]) || n.SameShard(halves[0], halves[1]) {
			t.Errorf("the decision came to %v in shard %d, beside %d", err, n.Shard(halves[0]), n.Shard(halves[1]))
		}
	})
}
