package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"vertebra/cluster"
	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/datadir"
	"vertebra/cluster/jobs"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/cluster/recovery"
	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage"
	"vertebra/storage/record"
)

// awaitMergeCleanup waits until the nodes have erased all absorbed shards, and checks their consistency.
func awaitMergeCleanup(t testing.TB, nodes ...*cluster.Node) {
	t.Helper()
	for _, n := range nodes {
		Until(t, n.Identity().Node+" has erased the shards that ended", func() bool {
			cluster.ReplicasLock(n).Lock()
			defer cluster.ReplicasLock(n).Unlock()
			has, _ := cluster.Holdings(cluster.Replicas(n))
			return len(has) == len(LocalShards(n))+1 && len(n.Host().Store.ShardIDs()) == len(has)
		})
	}
	awaitSplitCleanup(t, nodes...)
}

func replicaOf(n *cluster.Node, id placement.ShardID) *shard.Replica {
	return n.Table().ShardByID(base.ShardID(id)).Local()
}

// holdAtFreeze starts merging shards 1 and 2, and pauses after the freeze until release is called. It does so by
// locking the subject of a delivery queue that the merge must write.
func holdAtFreeze(t *testing.T, p *Mail, nodes ...*cluster.Node) (planned placement.Merge, release func()) {
	t.Helper()
	p.SetClosed("held", true)
	for i := range 8 {
		subject := record.Subject(fmt.Sprint("h", i))
		Update(t, nodes[0], subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := EmitRule(subject, "1", "held")(v)
			return record.Mutation{Events: m.Events}, err // write no searchable record
		})
	}
	RetryUntilLeader(t, func() error { return nodes[0].Jobs().WaitDelivered(t.Context()) })
	var leave []func()
	for _, n := range nodes {
		for _, s := range n.Table().Shards()[1:] {
			queue := jobs.TargetKey(s.Claim(), "held").Subject
			if err := s.Queue.Enter(t.Context(), queue); err != nil {
				t.Fatal(err)
			}
			leave = append(leave, func() { s.Queue.Leave(queue) })
		}
	}
	planned = BeginMerge(t, nodes[0], 1, 2)
	for _, n := range nodes {
		Until(t, "the freeze is visible", func() bool { return replicaOf(n, planned.Into).FrozenNeighbour() != nil })
	}
	return planned, func() {
		for _, each := range leave {
			each()
		}
	}
}

// A standalone node merges original and split shards under traffic without failing a request, and reopens the result.
func TestMergeOfALoneNode(t *testing.T) {
	t.Parallel()
	config := NodeConfig(t.TempDir())
	TwoShards(&config)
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
	last := Merge(t, n, Merge(t, n, 3, 2), 1)
	clients.goOn()
	if planned := BeginSplit(t, n, last); planned.New != 4 {
		t.Errorf("the next shard gets the number %d", planned.New)
	} else {
		AwaitSplit(t, n, planned)
	}
	last = Merge(t, n, last, 4)
	clients.goOn()
	clients.verify()
	AdvanceClock(t, n, 2*time.Hour)
	for subject := range positions {
		if lines := FiredAlarms(t, n, subject); len(lines) != 1 {
			t.Errorf("a timer from before the merges has fired %d times", len(lines))
		}
	}
	awaitMergeCleanup(t, n)
	CloseNode(t, n)

	n = StartNode(t, config)
	if fmt.Sprint(n.Table().Claims()) != fmt.Sprintf("[{0 0 4096 4096} {%d 5 0 4095}]", last) {
		t.Errorf("the shards are %v", n.Table().Claims())
	}
	clients.verify()
	for subject, position := range positions {
		Get(t, n, subject, base.Freshness{Level: base.Positioned, Position: position})
		if Update(t, n, subject, record.RequestID{7}, remembered(subject)).Replay == nil {
			t.Error("a request from before the merges is not remembered")
		}
	}
}

// Deliveries queued in either shard precede later ones. Events of both shards keep their IDs, can be replayed, and are
// not redelivered otherwise.
func TestMergeKeepsTheOrderOfWaitingDeliveries(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		var ids sync.Map // keyed by event body
		n, p := StartMailNode(t, TwoShards, func(c *cluster.Config) {
			match := c.Outbox.Match
			c.Outbox.Match = func(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
				if first, _ := ids.LoadOrStore(string(e.Subject)+string(e.Body), e.EventID); first != e.EventID {
					t.Errorf("the event %v has become %v", first, e.EventID)
				}
				return match(v, e)
			}
		})
		const people = 12
		tellAll := func(text string) {
			for i := range people {
				to := []string{"both", "first", "second"}
				if text == "1" { // one mailbox has a queue in both shards, and the others in one each
					to = []string{"both", to[n.Shard(trafficSubject(i))]}
				}
				Emit(t, n, trafficSubject(i), text, to...)
			}
		}
		mailboxes := []record.Subject{"both", "first", "second"}
		shut := func(closed bool) {
			for _, m := range mailboxes {
				p.SetClosed(m, closed)
			}
		}
		began := n.Now()
		shut(true)
		tellAll("1")
		RetryUntilLeader(t, func() error { return n.Jobs().WaitDelivered(t.Context()) })
		for range 8 { // increase the queues' backoff
			AdvanceClock(t, n, time.Hour)
		}
		last := Merge(t, n, 1, 2)
		shut(false) // new events could now overtake the queued ones
		tellAll("2")
		Split(t, n, last)
		tellAll("3")
		arrived := 0
		Until(t, "all has arrived", func() bool {
			AdvanceClock(t, n, time.Hour)
			arrived = len(Inbox(t, n, "both")) + len(Inbox(t, n, "first")) + len(Inbox(t, n, "second"))
			return arrived >= 8*people
		})
		for _, m := range mailboxes {
			lines := Inbox(t, n, m)
			for i := range people {
				of := string(trafficSubject(i)) + " "
				got := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, of) })
				if !slices.IsSorted(got) || arrived != 8*people {
					t.Errorf("%s has %q, and all have %d", m, got, arrived)
				}
			}
		}
		if again, err := n.Jobs().Replay(t.Context(), "both", began); again != 3*people || err != nil {
			t.Errorf("%d are replayed: %v", again, err)
		}
	})
}

// Three nodes merge under traffic while a fourth, without replicas, also serves requests. Once all four have replicas,
// the next merge must first move its shards to the same nodes.
func TestMergeOfThreeNodes(t *testing.T) {
	t.Parallel()
	for _, leases := range []bool{false, true} {
		RunSimulated(t, fmt.Sprint("leases ", leases), func(t *testing.T) {
			if !leases {
				testenv.SkipIfShort(t)
			}
			changes := []func(*cluster.Config){NewMail().Configure, func(c *cluster.Config) { c.Shards, c.ReadLeases = 3, leases }}
			nodes := StartCluster(t, 3, changes...)
			nodes = append(nodes, StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", changes...)))
			clients := beginTraffic(t, func() []*cluster.Node { return nodes })
			last := Merge(t, nodes[1], 1, 2)
			clients.goOn()
			RetryUntilLeader(t, func() error { return nodes[0].AddNode(t.Context(), "n4") })
			Until(t, "the fourth node has a shard", func() bool { return len(LocalShards(nodes[3])) > 0 })
			Merge(t, nodes[2], last, 3)
			clients.goOn()
			clients.verify()
			Settle(t, nodes[0])
			awaitMergeCleanup(t, nodes...)
			CompareAll(t, nodes[3])
		})
	}
}

// A node that was down for a split and two merges has missed the freezes and receives a snapshot. The cluster can then
// be recovered from its data directory alone.
func TestMergeWhileANodeIsAway(t *testing.T) {
	t.Parallel()
	for name, log := range map[string]func(*cluster.Config){"by the log": TwoShards, "by copies": CompactOften} {
		RunSimulated(t, name, func(t *testing.T) {
			const people = 60
			nodes := StartCluster(t, 3, log, TwoShards)
			Populate(t, nodes[0], people)
			Settle(t, nodes[0])
			config := nodes[2].Config()
			CloseNode(t, nodes[2])
			Split(t, nodes[0], 1)
			last := Merge(t, nodes[0], 3, 2)
			Populate(t, nodes[0], people)
			last = Merge(t, nodes[0], last, 1)
			Populate(t, nodes[0], people)
			config.Network = NetworkConfig(t, t.TempDir(), "n3", ListenAt(t, config.Network.PeerAddress)).Network
			nodes[2] = StartJoining(t, nodes[0], config)
			CheckAllPatients(t, nodes, people)
			awaitMergeCleanup(t, nodes...)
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
			Split(t, alone, last)
			CheckAllPatients(t, []*cluster.Node{alone}, people)
			if alone.Table().ShardByID(4) == nil || alone.BootstrapInfo().Shards != 2 {
				t.Errorf("the shards are %v, and were %d", alone.Table().Claims(), alone.BootstrapInfo().Shards)
			}
		})
	}
}

// A node that missed the freeze cannot apply the merge and fetches a snapshot instead. Until then, the shard cannot be
// recovered from its data directory.
func TestAMergeThatANodeCannotApply(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 60
		nodes := StartCluster(t, 3, TwoShards)
		Populate(t, nodes[0], people)
		Settle(t, nodes[0])
		config := nodes[2].Config()
		CloseNode(t, nodes[2])
		last := Merge(t, nodes[0], 1, 2)
		Populate(t, nodes[0], 2*people)
		AwaitReady(t, nodes[0])

		// Append the entries that the node would receive first.
		store, err := datadir.OpenStopped(config.Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		from, to := nodes[0].Host().Store.Log(uint32(last)), store.Log(uint32(last))
		_, has, err := to.Bounds()
		var entries [][]byte
		for index := has + 1; index <= replicaOf(nodes[0], last).State.Bounds().Since && err == nil; index++ {
			var entry []byte
			entry, err = from.Get(index)
			entries = append(entries, entry)
		}
		if err := errors.Join(err, to.Append(has+1, entries), store.Close()); err != nil {
			t.Fatal(err)
		}
		if err := recovery.Recover(t.Context(), config.Dir, nil); !errors.Is(err, recovery.ErrIncomplete) {
			t.Fatalf("a recovery from its folder: %v", err)
		}

		config.Network = NetworkConfig(t, t.TempDir(), "n3", ListenAt(t, config.Network.PeerAddress)).Network
		nodes[2] = StartJoining(t, nodes[0], config)
		CheckAllPatients(t, nodes, 2*people)
		awaitMergeCleanup(t, nodes...)
		CompareAll(t, nodes[2])
	})
}

// A frozen shard serves no reads. If the surviving shard's leader fails, its successor completes the merge. Recovering
// from a data directory at that point yields both shards.
func TestMergeOutlivesItsLeader(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 60
		p := NewMail()
		nodes := StartCluster(t, 3, TwoShards, p.Configure)
		Populate(t, nodes[0], people)
		planned, release := holdAtFreeze(t, p, nodes...)
		for _, n := range nodes {
			ends := replicaOf(n, planned.Shard)
			subject := ends.Shard.Claim().InternalSubject("any")
			v, err := n.Router().ViewIn(t.Context(), ends.Shard, subject, base.Freshness{})
			if err == nil {
				v.Close()
			}
			if !errors.Is(err, base.ErrMoved) {
				t.Errorf("a read of the frozen shard at %s: %v", n.Identity().Node, err)
			}
		}
		into := replicaOf(nodes[0], planned.Into)
		voters := []raft.Server{{ID: raft.ServerID(into.Server)}, {ID: "n8@1"}, {ID: "n9@1"}}
		frozen := shard.MergeRequest{Shard: base.ShardID(planned.Shard), Into: into.ID, Frozen: replicaOf(nodes[0], planned.Shard).State.Bounds().FrozenAt}
		if err := into.CheckMergeReady(t.Context(), voters, frozen); err == nil || !strings.Contains(err.Error(), "no majority") {
			t.Errorf("with the frozen state on one of three voters: %v", err)
		}
		lost := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return replicaOf(n, planned.Into).Established() })
		config := nodes[max(lost, 0)].Config()
		CloseNode(t, nodes[max(lost, 0)])
		nodes = slices.Delete(nodes, max(lost, 0), max(lost, 0)+1)
		release()
		AwaitMerge(t, nodes[0], planned)
		CheckAllPatients(t, nodes, people)
		for _, n := range nodes {
			CloseNode(t, n)
		}
		if err := recovery.Recover(t.Context(), config.Dir, nil); err != nil {
			t.Fatal(err)
		}
		config.Network = NetworkConfig(t, t.TempDir(), config.NodeID).Network
		alone := StartNode(t, config)
		defer CloseNode(t, alone)
		Populate(t, alone, people)
		Merge(t, alone, 1, 2)
		CheckAllPatients(t, []*cluster.Node{alone}, people)
	})
}

// After a power loss at any step of a merge, the node completes the merge and has every acknowledged write.
func TestMergeSurvivesALossOfPower(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 40
		config, p := NodeConfig(t.TempDir()), NewMail()
		TwoShards(&config)
		p.Configure(&config)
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
		planned, release := holdAtFreeze(t, p, n)
		crash("frozen")
		cluster.ReplicasLock(n).Lock() // keep the absorbed shard from being erased
		release()
		Until(t, "the merge is visible", n.Table().ShardByID(base.ShardID(planned.Shard)).IsRetired)
		Populate(t, n, people)
		crashes["absorbed"] = storage.CrashClone(disk, 50, 1)
		has, err := cluster.Holdings(cluster.Replicas(n))
		ends, erased := replicaOf(n, planned.Shard), make(chan error)
		mayClose := make(chan struct{})
		ends.Go(func() { <-mayClose }) // keep it from closing
		go func() { erased <- cluster.EraseEnded(cluster.Replicas(n), t.Context(), ends.ID) }()
		<-ends.Ctx.Done()
		if merged := replicaOf(n, planned.Into).State; merged.DurableIndex() < merged.Bounds().Since {
			t.Error("the shard is noted as being erased while the disk has it frozen") // after a crash, the node would never become ready
		} else {
			crashes["being erased"] = storage.CrashClone(disk, 0, 1)
		}
		close(mayClose)
		err = errors.Join(err, <-erased)
		crash("erased")
		err = errors.Join(err, n.Host().Store.Log(0).SetStable(shard.ClaimsKey, nil))
		raw, failed := json.Marshal(has)
		err = errors.Join(err, failed, n.Host().Store.Log(0).SetStable(datadir.HoldingsKey, raw))
		crash("absorbed, and not noted")
		cluster.ReplicasLock(n).Unlock()
		if err != nil {
			t.Fatal(err)
		}
		CloseNode(t, n)
		for step, disk := range crashes {
			t.Log("power lost at the step:", step)
			config.FS = disk
			if err := os.RemoveAll(config.Dir); err != nil { // the search index is on the real disk
				t.Fatal(err)
			}
			n := StartNode(t, config)
			AwaitMerge(t, n, planned)
			awaitMergeCleanup(t, n)
			CheckAllPatients(t, []*cluster.Node{n}, people)
			CloseNode(t, n)
		}
	})
}

// A backup taken during a freeze restores both shards. After a merge, the schedule takes a new base backup, which still
// records the cluster's original shards.
func TestBackupsAcrossAMerge(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const people = 100
		p := NewMail()
		n, job := StartPopulated(t, people, p.Configure), backup.Job{Archive: t.TempDir()}
		a := OpenArchive(t, job.Archive, nil)
		TakeBackup(t, n, job)
		planned, release := holdAtFreeze(t, p, n)
		during := TakeBackup(t, n, job)
		RetryUntilLeader(t, func() error {
			return n.Backups().SetSchedule(t.Context(), &backup.Schedule{Archive: job.Archive, Every: time.Hour, Keep: time.Hour})
		})
		release()
		AwaitMerge(t, n, planned)
		Populate(t, n, 2*people)
		written := replicaOf(n, planned.Into).Visible.Load()
		Until(t, "the archive has the merged shard, and what was written to it", func() bool {
			m, err := a.Find(t.Context(), archive.Choice{})
			return err == nil && len(m.Cut.Shards) == 2 && m.Cut.Shards[1].Index >= written
		})
		for has, want := range map[int]archive.Choice{people: {Backup: during.ID}, 2 * people: {}} {
			restored := RestoreStandalone(t, RestoreOptionsFor(t, a, want))
			AwaitReady(t, restored)
			CheckAllPatients(t, []*cluster.Node{restored}, has)
			Populate(t, restored, has)
			awaitMergeCleanup(t, restored)
			if len(LocalShards(restored)) != 3-has/people || restored.BootstrapInfo().Shards != 2 {
				t.Errorf("%+v has %v, and began with %d shards", want, LocalShards(restored), restored.BootstrapInfo().Shards)
			}
		}
	})
}

func TestRejectedMerges(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.Shards = 4
		n := StartNode(t, config)
		defer CloseNode(t, n)
		replicaOf(n, 4).StallResize()
		BeginMerge(t, n, 3, 4)
		for shards, want := range map[[2]placement.ShardID]string{
			{0, 4}: "control group", {1, 1}: "two shards", {1, 3}: "only neighbours", {1, 9}: "no such shard", {2, 3}: "merge of shard 3 is under way",
		} {
			_, err := n.MergeShards(t.Context(), shards[0], shards[1])
			_, dry := n.Preview(placement.Intent{Verb: "merge", Shard: shards[0], With: shards[1]})
			if err == nil || !strings.Contains(err.Error(), want) || dry == nil || dry.Error() != err.Error() {
				t.Errorf("%v: %v, and in a dry run %v; want %q", shards, err, dry, want)
			}
		}
		if _, err := n.SplitShard(t.Context(), 4); err == nil || !strings.Contains(err.Error(), "merge of shard 4") {
			t.Errorf("a split during a merge: %v", err)
		}
	})
}
