package e2e

import (
	"crypto/rand"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// termsOf returns the sum of the terms of a node's replicas, which rises with every election.
func termsOf(n *cluster.Node) (sum uint64) {
	for _, s := range n.Table().Shards() {
		sum += s.Local().Group().Term()
	}
	return sum
}

// The link between two followers carries almost nothing until their leader stops, so no lag reveals that it is narrow.
func TestStatusFindsAnUnusedNarrowLink(t *testing.T) {
	testenv.SkipIfShort(t)
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		restore := Degrade(t, nodes[1], nodes[2], simnet.Conditions{BytesPerSecond: 3_000})
		Pause(t, 15*time.Second)
		terms := termsOf(nodes[2])
		for range 10 {
			for _, n := range nodes {
				s := CurrentStatus(t, n)
				if s.Healthy || !mentions(s, placement.Risk, "n2", "narrow link to n3", "which carries 2.") ||
					s.CanStop("n1").CanStop || !s.CanStop("n3").CanStop || !s.Losses("n1")[0].Stops {
					t.Fatal(s.Text())
				}
			}
			Pause(t, 4*time.Second)
		}
		if termsOf(nodes[2]) != terms {
			t.Error("the probes caused an election")
		}
		restore()
		Until(t, "n1 can be stopped", func() bool { return CurrentStatus(t, nodes[0]).CanStop("n1").CanStop })
	})
}

func TestLinkMustHaveRoomForTwiceTheTraffic(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		for _, other := range nodes[:2] {
			Degrade(t, other, nodes[2], simnet.Conditions{BytesPerSecond: 200_000})
			Degrade(t, nodes[2], other, simnet.Conditions{BytesPerSecond: 200_000})
		}
		Pause(t, 15*time.Second)
		if s := CurrentStatus(t, nodes[0]); !s.Healthy || !s.CanStop("n1").CanStop {
			t.Fatalf("without traffic:\n%s", s.Text())
		}
		leader, subject := Leading(t, nodes)
		for version := range uint64(100) {
			next, body := time.Now().Add(200*time.Millisecond), make([]byte, 30_000)
			_, _ = rand.Read(body) // incompressible
			Update(t, leader, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{{Key: PatientKey(subject), Version: version + 1, Body: body}}}, nil
			})
			Pause(t, time.Until(next))
		}
		s := CurrentStatus(t, nodes[0])
		if !mentions(s, placement.Risk, "n3", "narrow link") || mentions(s, placement.Risk, "behind") || s.CanStop("n1").CanStop {
			t.Errorf("at three quarters of the bandwidth:\n%s", s.Text())
		}
	})
}

func TestDistantLinksAreNotNarrow(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, OnOwnHost(t, 1))
		Settle(t, nodes[0])
		distant := simnet.Conditions{Delay: 100 * time.Millisecond, Jitter: 30 * time.Millisecond}
		for _, other := range nodes[:2] {
			Degrade(t, other, nodes[2], distant)
			Degrade(t, nodes[2], other, distant)
		}
		for range 3 {
			Pause(t, 15*time.Second)
			if s := CurrentStatus(t, nodes[2]); !s.Healthy || !s.CanStop("n1").CanStop {
				t.Fatal(s.Text())
			}
		}
	})
}
