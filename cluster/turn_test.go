package cluster_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/rpc"
	"vertebra/cluster/shard"
	"vertebra/lab/simnet"
	"vertebra/storage/record"
)

// Leadership moves from a to b while b's transaction is queued at a, so a's transaction on the same subject queues at
// b. Each holds its local queue, which must not deadlock.
func TestTwoNodesDoNotWaitForEachOthersTurn(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		subject := record.Subject("s1")
		wait := make(chan int, 2)
		sa, sb := nodes[0].Table().ShardOf(subject), nodes[1].Table().ShardOf(subject)
		for i, s := range []*shard.Shard{sa, sb} {
			if err := s.Queue.Enter(ctx, subject); err != nil { // as Decide does
				t.Fatal(err)
			}
			_ = i
		}
		ask := func(from *shard.Shard, to *cluster.Node, i int) {
			question := append([]byte{byte(from.ID)}, subject...)
			_, _ = from.Host.Peers.Call(ctx, to.Host().Server, rpc.CallTurn, question) // as TakeTurn does
			wait <- i
		}
		go ask(sa, nodes[1], 0)
		go ask(sb, nodes[0], 1)
		select {
		case <-wait:
		case <-time.After(4 * shard.TurnTime):
			t.Fatal("both wait, and everybody behind them, until a client's deadline")
		}
	})
}

// patientClock prevents turns in the leader's queue from expiring.
type patientClock struct{ shard.SystemClock }

func (c patientClock) After(d time.Duration) <-chan time.Time {
	if d == shard.TurnTime {
		return nil
	}
	return c.SystemClock.After(d)
}

// A turn in the leader's queue is released if its client has disconnected or the leader has changed.
func TestATurnThatIsNotTakenIsGivenBack(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, func(c *cluster.Config) { c.Shards, c.Clock = 1, patientClock{} })
		Settle(t, nodes[0])
		leader, _ := Leading(t, nodes)
		nodes = slices.DeleteFunc(nodes, func(n *cluster.Node) bool { return n == leader })
		asks, led := nodes[0].Table().Shards()[1], nodes[1].Table().Shards()[1]
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		line := leader.Table().Shards()[1].Queue
		if err := line.Enter(ctx, "s"); err != nil { // another transaction on the same subject
			t.Fatal(err)
		}
		client, hangUp := context.WithCancel(ctx)
		defer hangUp()
		asking := make(chan struct{})
		go func() {
			defer close(asking)
			asks.TakeTurn(client, "s")
		}()
		Until(t, "the turn is waited for", func() bool {
			return line.Waiting("s") == 1
		})
		hangUp()
		<-asking
		line.Leave("s")
		if err := line.Enter(ctx, "s"); err != nil {
			t.Fatal(err)
		}
		line.Leave("s")

		id, err := led.BeginTurn(ctx, "s")
		if err != nil {
			t.Fatal(err)
		}
		command := record.Command{Kind: record.KindMutation, Mutation: record.Mutation{Subject: "s", Writes: []record.Write{{Key: PatientKey("s"), Version: 1}}}}
		if _, err := asks.ProposeInTurn(ctx, command, shard.Turn{Server: led.Host.Server, ID: id}); err != nil {
			t.Fatal(err)
		}
		if err := led.Queue.Enter(ctx, "s"); err != nil {
			t.Fatal(err)
		}
		led.Queue.Leave("s")
	})
}

// Staleness must not decrease when the wall clock is set back. It must increase during a suspend, which only the wall
// clock shows.
func TestStalenessUsesBothClocks(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		for by, want := range map[time.Duration]time.Duration{0: time.Minute, -time.Hour: time.Minute, time.Hour: time.Hour + time.Minute} {
			clock := simnet.NewClock()
			asked := clock.Now()
			r := &shard.Replica{Clock: &shard.ClusterClock{Base: clock}, Host: &shard.Host{Started: asked.Add(-time.Minute)}}
			shard.MarkFresh(r, asked)
			Pause(t, time.Minute)
			clock.Shift(by)
			if age, known := r.Age(); !known || age != want {
				t.Errorf("with a clock put by %v the age is %v, want %v", by, age, want)
			}
		}
	})
}
