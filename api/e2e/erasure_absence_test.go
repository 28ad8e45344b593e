package e2e

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

// A patient is registered and erased while a node is away. The log that the others keep for it has the name, and must
// not outlive the node's return.
func TestAnErasureDuringAnAbsenceLeavesNoBytes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		oneShard := func(c *cluster.Config) {
			clustertest.CompactOften(c)
			c.Shards = 1
		}
		w := newErasureRig(t, 3, oneShard)
		writeBallast(t, w.Node.Node, 0, 160) // a smaller shard is not worth a log
		w.collectGarbage()

		window := placement.Intent{Verb: "maintenance", Window: 72 * time.Hour}
		clustertest.NoError(t, w.Control().Centres.ChangeCentres(t.Context(), window))
		away := w.spines[2].Config()
		missedFrom := w.spines[2].Table().ShardByID(1).Local().State.AppliedIndex() + 1
		clustertest.CloseNode(t, w.spines[2].Node.Node)
		clustertest.Pause(t, time.Minute)
		person := w.newPatient()
		w.mustErase(person.number)
		writeBallast(t, w.Node.Node, 160, 50)
		w.pass(70 * time.Hour)
		w.collectGarbage()
		if first := w.Table().ShardByID(1).Local().Group().Stats().FirstIndex; first > missedFrom {
			t.Fatalf("the log begins at %d, but the node needs it from %d", first, missedFrom)
		}
		if len(filesWith(t, w.Config().Dir, person.family)) == 0 {
			t.Fatal("no file has the name")
		}

		services := api.NewNode()
		config := clustertest.NetworkConfig(t, filepath.Dir(away.Dir), away.NodeID, oneShard,
			clustertest.ListenAt(t, away.Network.PeerAddress))
		w.spines[2] = openSpine(t, services, clustertest.StartJoining(t, w.Node.Node, services.Configure(config)))
		w.collectGarbage()
		w.pass(8 * oneDay)
		w.collectGarbage()
		w.awaitRegister("erasures.0.expunged", "true")
		for _, s := range w.spines {
			if left := filesWith(t, s.Config().Dir, person.family); len(left) > 0 {
				t.Errorf("%s still has the name in %q", s.Config().NodeID, left)
			}
		}
	})
}

// writeBallast writes incompressible records of 64 KiB, which are numbered from first.
func writeBallast(t *testing.T, n *cluster.Node, first, count int) {
	rng := rand.NewChaCha8([32]byte{byte(first)})
	for i := range count {
		subject, body := record.Subject(fmt.Sprint("ballast/", first+i)), make([]byte, 64<<10)
		_, _ = rng.Read(body)
		write := record.Write{Key: record.Key{Subject: subject, Table: record.Seeds}, Version: 1, Body: body}
		clustertest.Update(t, n, subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Writes: []record.Write{write}}, nil
		})
	}
}
