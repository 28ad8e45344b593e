package cluster

import (
	"context"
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

	"vertebra/cluster/backup"
	"vertebra/cluster/backup/archive"
	"vertebra/cluster/datadir"
	"vertebra/cluster/jobs"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/storage"
	"vertebra/storage/record"
)

func twoShards(c *Config) { c.Shards = 2 }

// merge merges two shards and returns the survivor.
func merge(t testing.TB, n *Node, a, b placement.ShardID) placement.ShardID {
	t.Helper()
	planned := beginMerge(t, n, a, b)
	awaitMerge(t, n, planned)
	return planned.Into
}

func beginMerge(t testing.TB, n *Node, a, b placement.ShardID) (planned placement.Merge) {
	t.Helper()
	beginResize(t, n, func(now placement.Placement) (err error) {
		if under, begun := now.MergeOf(a); begun {
			planned = under
		} else if _, there := now.Shard(planned.Shard); planned.Into == 0 || there { // or else it is done already
			planned, err = n.MergeShards(t.Context(), a, b)
		}
		return err
	})
	return planned
}

func awaitMerge(t testing.TB, n *Node, planned placement.Merge) {
	t.Helper()
	defer func() {
		if status, _ := n.Status(context.Background()); t.Failed() {
			t.Log(status.Text())
		}
	}()
	until(t, fmt.Sprint("shard ", planned.Shard, " is merged"), func() bool {
		e := n.Directory.Load()
		_, known := e.Placement.Shard(planned.Shard)
		return e.Stored && !known
	})
}

// awaitMergeCleanup waits until the nodes have erased all absorbed shards, and checks their consistency.
func awaitMergeCleanup(t testing.TB, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		until(t, n.identity.Node+" has erased the shards that ended", func() bool {
			n.holder.mu.Lock()
			defer n.holder.mu.Unlock()
			has, _ := n.holdings()
			return len(has) == len(holds(n))+1 && len(n.Store.ShardIDs()) == len(has)
		})
	}
	awaitSplitCleanup(t, nodes...)
}

func replicaOf(n *Node, id placement.ShardID) *shard.Replica {
	return n.ShardByID(ShardID(id)).Local.Load()
}

// holdAtFreeze starts merging shards 1 and 2, and pauses after the freeze until release is called. It does so by
// locking the subject of a delivery queue that the merge must write.
func holdAtFreeze(t *testing.T, p *testOutbox, nodes ...*Node) (planned placement.Merge, release func()) {
	t.Helper()
	p.shut("held", true)
	for i := range 8 {
		subject := record.Subject(fmt.Sprint("h", i))
		decide(t, nodes[0], subject, record.RequestID{}, func(v record.Reader) (record.Mutation, error) {
			m, err := emitRule(subject, "1", "held")(v)
			return record.Mutation{Events: m.Events}, err // write no searchable record
		})
	}
	retryUntilLeader(t, func() error { return nodes[0].WaitDelivered(t.Context()) })
	var leave []func()
	for _, n := range nodes {
		for _, s := range n.Shards()[1:] {
			queue := jobs.TargetKey(s.Claim(), "held").Subject
			if err := s.Queue.Enter(t.Context(), queue); err != nil {
				t.Fatal(err)
			}
			leave = append(leave, func() { s.Queue.Leave(queue) })
		}
	}
	planned = beginMerge(t, nodes[0], 1, 2)
	for _, n := range nodes {
		until(t, "the freeze is visible", func() bool { return shard.Merger{Replica: replicaOf(n, planned.Into)}.FrozenNeighbour() != nil })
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
	config := testConfig(t.TempDir())
	twoShards(&config)
	withAlarms(&config)
	newPost().config(&config)
	n := startNode(t, config)
	t.Cleanup(func() { closeNode(t, n) })
	remembered := func(subject record.Subject) shard.TxnFunc {
		return func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Request: record.RequestID{7}, Appends: []record.Append{{Key: record.Key{Subject: subject, Table: pictures}}}}, nil
		}
	}
	positions := map[record.Subject]Position{}
	for i := range 16 {
		subject := record.Subject(fmt.Sprint("a", i))
		setAlarm(t, n, alarmKey(subject, "x"), "3600")
		positions[subject] = decide(t, n, subject, record.RequestID{7}, remembered(subject)).Position
	}
	clients := beginTraffic(t, func() []*Node { return []*Node{n} })
	split(t, n, 1)
	last := merge(t, n, merge(t, n, 3, 2), 1)
	clients.goOn()
	if planned := beginSplit(t, n, last); planned.New != 4 {
		t.Errorf("the next shard gets the number %d", planned.New)
	} else {
		awaitSplit(t, n, planned)
	}
	last = merge(t, n, last, 4)
	clients.goOn()
	clients.verify()
	advance(t, n, 2*time.Hour)
	for subject := range positions {
		if lines := rung(t, n, subject); len(lines) != 1 {
			t.Errorf("a timer from before the merges has fired %d times", len(lines))
		}
	}
	awaitMergeCleanup(t, n)
	closeNode(t, n)

	n = startNode(t, config)
	if fmt.Sprint(n.Claims()) != fmt.Sprintf("[{0 0 4096 4096} {%d 5 0 4095}]", last) {
		t.Errorf("the shards are %v", n.Claims())
	}
	clients.verify()
	for subject, position := range positions {
		get(t, n, subject, Freshness{Level: Positioned, Position: position})
		if decide(t, n, subject, record.RequestID{7}, remembered(subject)).Replay == nil {
			t.Error("a request from before the merges is not remembered")
		}
	}
}

// Deliveries queued in either shard precede later ones. Events of both shards keep their IDs, can be replayed, and are
// not redelivered otherwise.
func TestMergeKeepsTheOrderOfWaitingDeliveries(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var ids sync.Map // keyed by event body
		n, p := postNode(t, twoShards, func(c *Config) {
			match := c.Outbox.Match
			c.Outbox.Match = func(v record.Reader, e Event) ([]Delivery, error) {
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
				emit(t, n, trafficSubject(i), text, to...)
			}
		}
		mailboxes := []record.Subject{"both", "first", "second"}
		shut := func(closed bool) {
			for _, m := range mailboxes {
				p.shut(m, closed)
			}
		}
		began := n.Now()
		shut(true)
		tellAll("1")
		retryUntilLeader(t, func() error { return n.WaitDelivered(t.Context()) })
		for range 8 { // increase the queues' backoff
			advance(t, n, time.Hour)
		}
		last := merge(t, n, 1, 2)
		shut(false) // new events could now overtake the queued ones
		tellAll("2")
		split(t, n, last)
		tellAll("3")
		arrived := 0
		until(t, "all has arrived", func() bool {
			advance(t, n, time.Hour)
			arrived = len(inbox(t, n, "both")) + len(inbox(t, n, "first")) + len(inbox(t, n, "second"))
			return arrived >= 8*people
		})
		for _, m := range mailboxes {
			lines := inbox(t, n, m)
			for i := range people {
				of := string(trafficSubject(i)) + " "
				got := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, of) })
				if !slices.IsSorted(got) || arrived != 8*people {
					t.Errorf("%s has %q, and all have %d", m, got, arrived)
				}
			}
		}
		if again, err := n.Replay(t.Context(), "both", began); again != 3*people || err != nil {
			t.Errorf("%d are replayed: %v", again, err)
		}
	})
}

// Three nodes merge under traffic while a fourth, without replicas, also serves requests. Once all four have replicas,
// the next merge must first move its shards to the same nodes.
func TestMergeOfThreeNodes(t *testing.T) {
	t.Parallel()
	for _, leases := range []bool{false, true} {
		runSimulated(t, fmt.Sprint("leases ", leases), func(t *testing.T) {
			changes := []func(*Config){newPost().config, func(c *Config) { c.Shards, c.ReadLeases = 3, leases }}
			nodes := startCluster(t, 3, changes...)
			nodes = append(nodes, follow(t, nodes[0], networkConfig(t, t.TempDir(), "n4", changes...)))
			clients := beginTraffic(t, func() []*Node { return nodes })
			last := merge(t, nodes[1], 1, 2)
			clients.goOn()
			retryUntilLeader(t, func() error { return nodes[0].AddNode(t.Context(), "n4") })
			until(t, "the fourth node has a shard", func() bool { return len(holds(nodes[3])) > 0 })
			merge(t, nodes[2], last, 3)
			clients.goOn()
			clients.verify()
			settle(t, nodes[0])
			awaitMergeCleanup(t, nodes...)
			compareAll(t, nodes[3])
		})
	}
}

// A node that was down for a split and two merges has missed the freezes and receives a snapshot. The cluster can then
// be recovered from its data directory alone.
func TestMergeWhileANodeIsAway(t *testing.T) {
	t.Parallel()
	for name, log := range map[string]func(*Config){"by the log": twoShards, "by copies": compactOften} {
		runSimulated(t, name, func(t *testing.T) {
			const people = 60
			nodes := startCluster(t, 3, log, twoShards)
			populate(t, nodes[0], people)
			settle(t, nodes[0])
			config := nodes[2].config
			closeNode(t, nodes[2])
			split(t, nodes[0], 1)
			last := merge(t, nodes[0], 3, 2)
			populate(t, nodes[0], people)
			last = merge(t, nodes[0], last, 1)
			populate(t, nodes[0], people)
			config.Network = networkConfig(t, t.TempDir(), "n3", at(t, config.Network.PeerAddress)).Network
			nodes[2] = follow(t, nodes[0], config)
			checkAllPatients(t, nodes, people)
			awaitMergeCleanup(t, nodes...)
			compareAll(t, nodes[2])
			for _, n := range nodes {
				closeNode(t, n)
			}
			if err := Recover(t.Context(), config.Dir, nil); err != nil {
				t.Fatal(err)
			}
			config.Network = networkConfig(t, t.TempDir(), "n3").Network
			alone := startNode(t, config)
			defer closeNode(t, alone)
			split(t, alone, last)
			checkAllPatients(t, []*Node{alone}, people)
			if alone.ShardByID(4) == nil || alone.BootstrapInfo().Shards != 2 {
				t.Errorf("the shards are %v, and were %d", alone.Claims(), alone.BootstrapInfo().Shards)
			}
		})
	}
}

// A node that missed the freeze cannot apply the merge and fetches a snapshot instead. Until then, the shard cannot be
// recovered from its data directory.
func TestAMergeThatANodeCannotApply(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 60
		nodes := startCluster(t, 3, twoShards)
		populate(t, nodes[0], people)
		settle(t, nodes[0])
		config := nodes[2].config
		closeNode(t, nodes[2])
		last := merge(t, nodes[0], 1, 2)
		populate(t, nodes[0], 2*people)
		ready(t, nodes[0])

		// Append the entries that the node would receive first.
		store, err := datadir.OpenStopped(config.Dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		from, to := nodes[0].Store.Log(uint32(last)), store.Log(uint32(last))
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
		if err := Recover(t.Context(), config.Dir, nil); !errors.Is(err, errIncomplete) {
			t.Fatalf("a recovery from its folder: %v", err)
		}

		config.Network = networkConfig(t, t.TempDir(), "n3", at(t, config.Network.PeerAddress)).Network
		nodes[2] = follow(t, nodes[0], config)
		checkAllPatients(t, nodes, 2*people)
		awaitMergeCleanup(t, nodes...)
		compareAll(t, nodes[2])
	})
}

// A frozen shard serves no reads. If the surviving shard's leader fails, its successor completes the merge. Recovering
// from a data directory at that point yields both shards.
func TestMergeOutlivesItsLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 60
		p := newPost()
		nodes := startCluster(t, 3, twoShards, p.config)
		populate(t, nodes[0], people)
		planned, release := holdAtFreeze(t, p, nodes...)
		for _, n := range nodes {
			ends := replicaOf(n, planned.Shard)
			v, err := ends.Shard.View(t.Context(), ends.Shard.Claim().InternalSubject("any"), Freshness{}, nil)
			if err == nil {
				v.Close()
			}
			if !errors.Is(err, shard.ErrMoved) {
				t.Errorf("a read of the frozen shard at %s: %v", n.identity.Node, err)
			}
		}
		into := replicaOf(nodes[0], planned.Into)
		voters := []raft.Server{{ID: raft.ServerID(into.Server)}, {ID: "n8@1"}, {ID: "n9@1"}}
		frozen := shard.MergeRequest{Shard: ShardID(planned.Shard), Into: into.ID, Frozen: replicaOf(nodes[0], planned.Shard).State.Bounds().FrozenAt}
		if err := (shard.Merger{Replica: into}).Ready(t.Context(), voters, frozen); err == nil || !strings.Contains(err.Error(), "no majority") {
			t.Errorf("with the frozen state on one of three voters: %v", err)
		}
		lost := slices.IndexFunc(nodes, func(n *Node) bool { return replicaOf(n, planned.Into).Established() })
		config := nodes[max(lost, 0)].config
		closeNode(t, nodes[max(lost, 0)])
		nodes = slices.Delete(nodes, max(lost, 0), max(lost, 0)+1)
		release()
		awaitMerge(t, nodes[0], planned)
		checkAllPatients(t, nodes, people)
		for _, n := range nodes {
			closeNode(t, n)
		}
		if err := Recover(t.Context(), config.Dir, nil); err != nil {
			t.Fatal(err)
		}
		config.Network = networkConfig(t, t.TempDir(), config.NodeID).Network
		alone := startNode(t, config)
		defer closeNode(t, alone)
		populate(t, alone, people)
		merge(t, alone, 1, 2)
		checkAllPatients(t, []*Node{alone}, people)
	})
}

// After a power loss at any step of a merge, the node completes the merge and has every acknowledged write.
func TestMergeSurvivesALossOfPower(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 40
		config, p := testConfig(t.TempDir()), newPost()
		twoShards(&config)
		p.config(&config)
		disk := storage.NewCrashableMemFS()
		config.FS = disk
		n := startNode(t, config)
		crashes := map[string]*storage.CrashableFS{}
		crash := func(step string) { // capture the disk before and after a flush
			crashes[step] = storage.CrashClone(disk, 50, 1)
			if err := n.Store.Flush(); err != nil {
				t.Fatal(err)
			}
			crashes[step+", flushed"] = storage.CrashClone(disk, 0, 1)
		}
		populate(t, n, people)
		planned, release := holdAtFreeze(t, p, n)
		crash("frozen")
		n.holder.mu.Lock() // keep the absorbed shard from being erased
		release()
		until(t, "the merge is visible", n.ShardByID(ShardID(planned.Shard)).IsRetired)
		populate(t, n, people)
		crashes["absorbed"] = storage.CrashClone(disk, 50, 1)
		has, err := n.holdings()
		ends, erased := replicaOf(n, planned.Shard), make(chan error)
		ends.Work.Add(1) // keep it from closing
		go func() { erased <- n.eraseEnded(t.Context(), ends.ID) }()
		<-ends.Ctx.Done()
		if merged := replicaOf(n, planned.Into).State; merged.DurableIndex() < merged.Bounds().Since {
			t.Error("the shard is noted as being erased while the disk has it frozen") // after a crash, the node would never become ready
		} else {
			crashes["being erased"] = storage.CrashClone(disk, 0, 1)
		}
		ends.Work.Done()
		err = errors.Join(err, <-erased)
		crash("erased")
		err = errors.Join(err, n.Store.Log(0).SetStable(shard.ClaimsKey, nil))
		raw, failed := json.Marshal(has)
		err = errors.Join(err, failed, n.Store.Log(0).SetStable(holdingsNote, raw))
		crash("absorbed, and not noted")
		if n.holder.mu.Unlock(); err != nil {
			t.Fatal(err)
		}
		closeNode(t, n)
		for step, disk := range crashes {
			t.Log("power lost at the step:", step)
			config.FS = disk
			if err := os.RemoveAll(config.Dir); err != nil { // the search index is on the real disk
				t.Fatal(err)
			}
			n := startNode(t, config)
			awaitMerge(t, n, planned)
			awaitMergeCleanup(t, n)
			checkAllPatients(t, []*Node{n}, people)
			closeNode(t, n)
		}
	})
}

// A backup taken during a freeze restores both shards. After a merge, the schedule takes a new base backup, which still
// records the cluster's original shards.
func TestBackupsAcrossAMerge(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const people = 100
		p := newPost()
		n, job := aloneWithPeople(t, people, p.config), backup.Job{Archive: t.TempDir()}
		a := openArchive(t, job.Archive, nil)
		takeBackup(t, n, job)
		planned, release := holdAtFreeze(t, p, n)
		during := takeBackup(t, n, job)
		retryUntilLeader(t, func() error {
			return n.Backups.SetSchedule(t.Context(), &backup.Schedule{Archive: job.Archive, Every: time.Hour, Keep: time.Hour})
		})
		release()
		awaitMerge(t, n, planned)
		populate(t, n, 2*people)
		written := replicaOf(n, planned.Into).Visible.Load()
		until(t, "the archive has the merged shard, and what was written to it", func() bool {
			m, err := a.Find(t.Context(), archive.Choice{})
			return err == nil && len(m.Cut.Shards) == 2 && m.Cut.Shards[1].Index >= written
		})
		for has, want := range map[int]archive.Choice{people: {Backup: during.ID}, 2 * people: {}} {
			restored := restoreAlone(t, restorationOf(t, a, want))
			ready(t, restored)
			checkAllPatients(t, []*Node{restored}, has)
			populate(t, restored, has)
			awaitMergeCleanup(t, restored)
			if len(holds(restored)) != 3-has/people || restored.BootstrapInfo().Shards != 2 {
				t.Errorf("%+v has %v, and began with %d shards", want, holds(restored), restored.BootstrapInfo().Shards)
			}
		}
	})
}

func TestMergesThatAreRefused(t *testing.T) {
	simulate(t, func(t *testing.T) {
		config := testConfig(t.TempDir())
		config.Shards = 4
		n := startNode(t, config)
		defer closeNode(t, n)
		replicaOf(n, 4).Indexing.Searchable.Store(false) // stall the merge
		beginMerge(t, n, 3, 4)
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
