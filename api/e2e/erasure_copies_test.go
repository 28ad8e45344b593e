package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/cluster"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/shard"
	"vertebra/storage/record"
)

// A new node finishes its pass while it is empty, and then receives the tables of nodes that have not finished theirs.
// The erasure is not reported as clean until the name has left its files too.
func TestAnErasedNameThatIsCopiedToANewNode(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		small := func(c *cluster.Config) { c.Shards, c.Voters, c.RaftLimits.TrailingEntries = 1, 3, 5 }
		w := newErasureRig(t, 3, small)
		for range 30 { // more than the log keeps
			w.newPatient()
		}
		person := w.newPatient()
		w.collectGarbage()
		retainLogs := func(retain bool) {
			for _, s := range w.spines {
				var claim *shard.LogClaim
				held := s.Table().ShardByID(1)
				if retain {
					claim = &shard.LogClaim{From: held.Local().State.AppliedIndex(), Until: time.Now().Add(time.Hour)}
				}
				held.RetainLog(claim)
			}
		}
		retainLogs(true) // so that the passes of these three wait
		for _, s := range w.spines {
			clustertest.NoError(t, s.Table().ShardByID(1).Local().Group().Compactor.Snapshot())
		}
		w.mustErase(person.number)
		w.collectGarbage()
		w.pass(8 * oneDay)
		w.collectGarbage()

		services := api.NewNode()
		config := services.Configure(clustertest.NetworkConfig(t, t.TempDir(), "n4", small))
		abandoned := filepath.Join(config.Dir, "import", "shard-9")
		added := openSpine(t, services, clustertest.StartJoining(t, w.Node.Node, config))
		clustertest.NoError(t, os.MkdirAll(abandoned, 0o700), os.WriteFile(filepath.Join(abandoned, "part"), []byte(person.family), 0o600))
		isClean := func() bool {
			last, err := added.Host().Store.LastRewrite()
			waitsFor := w.expect(w.admin("GET", "erasures"), 200).Get("erasures.0.waitsFor").String()
			// The status names three nodes, and counts the rest.
			return err == nil && last.Done && !strings.Contains(waitsFor, "1 more")
		}
		for range 10 {
			w.collectGarbage()
			if isClean() {
				break
			}
		}
		if left := filesWith(t, config.Dir, person.family); !isClean() || len(left) > 0 {
			t.Fatalf("the empty node has not finished its pass, or has the name in %q: %s", left, w.admin("GET", "erasures").Body)
		}

		// Stores as small as these have compacted the name away by now, so it is written and deleted once more.
		key := clustertest.AlarmKey("leftover", "")
		for _, write := range []record.Write{{Key: key, Version: 1, Body: []byte(person.family)}, {Key: key}} {
			clustertest.Update(t, w.Node.Node, key.Subject, record.RequestID{}, func(record.Reader) (record.Mutation, error) {
				return record.Mutation{Writes: []record.Write{write}}, nil
			})
		}
		clustertest.NoError(t, w.AddNode(t.Context(), "n4"))
		_, err := w.MoveReplica(t.Context(), 1, "n3", "n4")
		clustertest.NoError(t, err)
		clustertest.Until(t, "the new node has the shard", func() bool {
			r := added.Table().ShardByID(1).Local()
			return r != nil && r.State.AppliedIndex() > 0
		})
		if !slices.Contains(filesWith(t, config.Dir, person.family), "state.sst") {
			t.Fatal("the name was not copied, so nothing is tested")
		}
		if waitsFor := w.expect(w.admin("GET", "erasures"), 200).Get("erasures.0.waitsFor").String(); !strings.Contains(waitsFor, "1 more") {
			t.Errorf("the new node has the name, but the erasure waits only for %q", waitsFor)
		}
		w.collectGarbage()
		retainLogs(false)
		w.awaitRegister("erasures.0.expunged", "true")
		for _, s := range append(w.spines, added) {
			if left := filesWith(t, s.Config().Dir, person.family); len(left) > 0 {
				t.Errorf("%s still has the name in %q", s.Config().NodeID, left)
			}
		}
		clustertest.CheckIntegrity(t, added.Node.Node)
		clustertest.CompareAll(t, w.Node.Node)
	})
}
