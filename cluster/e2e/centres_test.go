package e2e

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// inCentres puts node n1 in the first data centre, n2 in the second, and so on.
func inCentres(centres ...string) func(*cluster.Config) {
	return func(c *cluster.Config) {
		CompactOften(c)
		c.Shards, c.ReadLeases, c.DataCentre = 2, true, centres[c.NodeID[1]-'1']
	}
}

// changeCentres makes a change, and waits until the moves that it causes have finished.
func changeCentres(t *testing.T, n *cluster.Node, intent placement.Intent) (s placement.Status) {
	t.Helper()
	RetryUntilLeader(t, func() error { return n.Control().Centres.ChangeCentres(t.Context(), intent) })
	RetryUntilLeader(t, func() error { return n.Table().AwaitControl(t.Context()) })
	Until(t, "the moves have finished", func() bool {
		Pause(t, 100*time.Millisecond)
		s, _ = n.Status(t.Context())
		return s.Settled
	})
	return s
}

// startClients runs one client for each node until stop is called. Any failed request fails the test.
func startClients(t *testing.T, nodes []*cluster.Node) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for _, n := range nodes {
		clients.Go(func() {
			for round := 0; round == 0 || running.Err() == nil; round++ {
				if err := writeAndFind(n, nodes[round%len(nodes)], record.Subject(fmt.Sprint(n.Config().NodeID, "-", round%4))); err != nil {
					t.Errorf("round %d of the client of %s: %v", round, n.Config().NodeID, err)
					return
				}
				ThinkTime(t, 60*time.Millisecond)
			}
		})
	}
	return func() { cancel(); clients.Wait() }
}

// writeAndFind renames a patient through one node, and reads and searches through another, without any retry.
func writeAndFind(writer, reader *cluster.Node, subject record.Subject) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var id record.RequestID
	binary.LittleEndian.PutUint64(id[:], rand.Uint64())
	name := fmt.Sprintf("%x", id[:8])
	_, err := writer.Update(ctx, subject, id, func(v record.Reader) (record.Mutation, error) {
		m, err := Put(subject, name, "york")(v)
		m.Request = id
		return m, err
	})
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}
	v, err := reader.View(ctx, subject, base.Freshness{})
	if err != nil {
		return fmt.Errorf("view: %w", err)
	}
	got, _, err := v.Get(PatientKey(subject))
	v.Close()
	if err != nil || string(got.Body) != name+"|york" {
		return fmt.Errorf("read %q, want %s: %v", got.Body, name, err)
	}
	q, err := ParseQuery(fmt.Appendf(nil, "5 %d %s", FieldName, name))
	if err != nil {
		return err
	}
	if found, err := reader.Search(ctx, q, base.Freshness{}); err != nil || len(found.Matches) != 1 {
		return fmt.Errorf("search found %v: %v", found.Matches, err)
	}
	return nil
}

func TestDrainingADataCentreFailsNoRequest(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 5, inCentres("a", "a", "b", "b", "c"))
		Populate(t, nodes[0], 30)
		Settle(t, nodes[0])
		stop := startClients(t, nodes)
		defer stop()
		s := changeCentres(t, nodes[0], placement.Intent{Verb: "drain", DataCentre: "a"})
		if left := append(s.ShardsToDrain("n1"), s.ShardsToDrain("n2")...); len(left) > 0 {
			t.Errorf("the data centre still holds shards %v", left)
		}
		s = changeCentres(t, nodes[0], placement.Intent{Verb: "add", DataCentre: "a"})
		if back := append(s.ShardsToDrain("n1"), s.ShardsToDrain("n2")...); len(back) != len(s.Shards) {
			t.Errorf("after the drain is cancelled, the data centre holds shards %v", back)
		}
		stop()
		CheckAllPatients(t, nodes, 30)
	})
}

func TestReadOnlyDataCentreFailsNoRequest(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		centres := inCentres("a", "a", "b", "r") // if r could vote, it would take a vote from a
		nodes := StartCluster(t, 3, centres)
		Populate(t, nodes[0], 30)
		Settle(t, nodes[0])
		defer startClients(t, nodes)()
		reader := StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", centres))
		Until(t, "the new node is ready", func() bool { return reader.Rejoining() == nil })
		stop := startClients(t, []*cluster.Node{reader})
		defer stop()
		s := changeCentres(t, nodes[0], placement.Intent{Verb: "add", DataCentre: "r", ReadOnly: true})
		if n, _ := s.Node("n4"); n.Votes != 0 || n.Learns != len(s.Shards) {
			t.Errorf("the read-only node has %d voters and %d learners", n.Votes, n.Learns)
		}
		Until(t, "it serves every shard locally", func() bool {
			return !slices.ContainsFunc(reader.Table().Shards(), func(s *shard.Shard) bool { return s.Serving() == nil })
		})
		CheckAllPatients(t, []*cluster.Node{reader}, 30)
		changeCentres(t, nodes[0], placement.Intent{Verb: "drain", DataCentre: "r"})
		stop()
		s = changeCentres(t, nodes[0], placement.Intent{Verb: "remove", DataCentre: "r"})
		if got := s.DataCentres(); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("the data centres are %v", got)
		}
	})
}

// A node keeps its replicas for the grace period, however long it has been active, and then for a maintenance window.
func TestLostNodeIsReplacedAfterGraceAndMaintenance(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 4, inCentres("a", "b", "c", "c"))
		n := nodes[0]
		Settle(t, n)
		advance := func() {
			RetryUntilLeader(t, func() error { return n.AdvanceClock(t.Context(), time.Hour) })
		}
		first := n.Control().Directory.Load().Placement.NextMove
		expectNoMove := func(when string) {
			Pause(t, 3*time.Second)
			if moves := n.Control().Directory.Load().Placement.NextMove - first; moves > 0 {
				t.Fatalf("%d moves began %s", moves, when)
			}
		}
		advance()
		CloseNode(t, nodes[3])
		Until(t, "the node is lost", func() bool {
			of, _ := n.Control().Directory.Load().Node("n4")
			return of.State == placement.Lost
		})
		expectNoMove("in the grace period")
		changeCentres(t, n, placement.Intent{Verb: "maintenance", Window: 24 * time.Hour})
		advance()
		expectNoMove("in the maintenance window")
		if left := changeCentres(t, n, placement.Intent{Verb: "maintenance"}).ShardsToDrain("n4"); len(left) > 0 {
			t.Errorf("after the window, the lost node still holds shards %v", left)
		}
	})
}
