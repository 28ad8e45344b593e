package cluster_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/shard/outside"
	"vertebra/lab/simntp"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// withClockServer gives n3 a clock server.
func withClockServer(t *testing.T, server *simntp.Server) func(*cluster.Config) {
	t.Cleanup(func() { Pause(t, time.Second) }) // the last query outlasts the node
	return func(c *cluster.Config) {
		if c.NodeID != "n3" {
			return
		}
		dial := func(_ context.Context, _, address string) (net.Conn, error) { return server.Dial(address), nil }
		clock := outside.NewServers([]string{"ntp:123"}, dial, c.Clock.Now)
		c.Machine = cluster.Machine{Virtual: true, Outside: clock, Remedy: "mend the server"}
	}
}

func TestNoReadIsStaleAfterAPauseWithAClockServer(t *testing.T) {
	for name, meanwhile := range map[string]func(*simntp.Server){
		"healthy":     func(*simntp.Server) {},
		"silent":      func(s *simntp.Server) { s.SetFaults(simntp.Faults{Silent: true}) },
		"slow":        func(s *simntp.Server) { s.SetFaults(simntp.Faults{Delay: 50 * time.Millisecond}) },
		"refusing":    func(s *simntp.Server) { s.SetFaults(simntp.Faults{MinInterval: time.Hour, Kisses: true}) },
		"duplicating": func(s *simntp.Server) { s.SetFaults(simntp.Faults{Duplicates: true}) },
		"behind":      func(s *simntp.Server) { s.Step(-time.Minute) },
		"ahead":       func(s *simntp.Server) { s.Step(time.Minute) },
	} {
		RunSimulated(t, name, func(t *testing.T) {
			var server simntp.Server
			c := startCutHolder(t, 3, withClockServer(t, &server))
			c.expectLocal("n1 n2 n3")
			t.Cleanup(c.Isolate(2))
			// The response to this read arrives during the pause, and is received after it.
			release := server.Hold()
			go c.replica(2).Lease.IsValid()
			resume := c.clocks[2].Stop()
			Update(t, c.nodes[0], c.subjects[0], record.RequestID{}, Put(c.subjects[0], "new", "york"))
			Pause(t, 3*time.Second)
			meanwhile(&server)
			resume()
			time.AfterFunc(time.Microsecond, release)
			c.expectNoStaleRead(c.subjects[0])
		})
	}
}

func TestReadsSucceedWhileTheClockServerFails(t *testing.T) {
	for name, faults := range map[string]simntp.Faults{
		"silent":   {Silent: true},
		"slow":     {Delay: 50 * time.Millisecond},
		"dropping": {MinInterval: time.Minute},
		"refusing": {MinInterval: time.Minute, Kisses: true},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			var server simntp.Server
			c := startCutHolder(t, 3, withClockServer(t, &server))
			c.renew(2)
			server.SetFaults(faults)
			for range 50 {
				began := time.Now()
				Get(t, c.nodes[2], c.subjects[0], base.Freshness{})
				if took := time.Since(began); took > 50*time.Millisecond {
					t.Errorf("a read took %v", took)
				}
				Pause(t, 10*time.Millisecond)
			}
			c.expectLocal("n1 n2")
			status, err := c.nodes[0].Status(t.Context())
			NoError(t, err)
			if text := status.Text(); !strings.Contains(text, "(ntp:123: ") || !strings.Contains(text, "mend the server") {
				t.Errorf("the status lacks the server or the remedy:\n%s", text)
			}
			server.SetFaults(simntp.Faults{})
			Pause(t, 16*time.Second)
			c.expectLocal("n1 n2 n3")
		})
	}
}

func TestASearchOfManyShardsNeedsOneQuery(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		shards := testenv.Size(12, 96)
		var server simntp.Server
		withServer := withClockServer(t, &server)
		nodes := startCutHolder(t, 3, func(c *cluster.Config) {
			c.Shards = shards
			withServer(c)
		}).nodes
		for range 2 { // the first search asks for leases
			Find(t, nodes[2], FieldName, "nobody", 1)
			Pause(t, time.Second)
		}
		Pause(t, 10*time.Millisecond) // leave the tick, which has a query of its own
		for _, s := range nodes[2].Table().Shards() {
			if !s.Local().Lease.SeemsValid() {
				t.Fatalf("shard %d has no lease", s.ID)
			}
		}
		before := server.Queries()
		mark := nodes[2].MarkPauses()
		Find(t, nodes[2], FieldName, "nobody", 1)
		paused := nodes[2].PausedSince(t.Context(), mark)
		if queries := server.Queries() - before; queries != 1 || paused {
			t.Errorf("%d queries, and paused = %v", queries, paused)
		}
	})
}
