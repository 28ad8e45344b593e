package recovery_test

import (
	"testing"

	"vertebra/cluster/backup/archive"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/recovery"
)

// One backup is restored on three nodes as if each were alone. Only the first to start becomes a cluster.
func TestOneBackupBecomesOneCluster(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		old, location, _ := twoBackups(t)
		CloseNode(t, old)
		var restores []recovery.RestoreOptions
		for i := range 3 {
			r := shareOptions(t, OpenArchive(t, location, nil), archive.Choice{}, nodeList("abc"), i)
			r.Nodes = nil
			NoError(t, recovery.Restore(t.Context(), r))
			restores = append(restores, r)
		}
		unreachable := &starting{gossip: "127.0.0.1:9"} // in the simulated network
		serving := beginStart(t.Context(), t, restores[2], unreachable)
		awaitCluster(t, serving)
		second := beginStart(t.Context(), t, restores[1], serving)
		second.awaitReason(t, "keep r3, and stop r2, empty their data directories")

		second.stop()
		restores[1].Dir = t.TempDir()
		second = beginStart(t.Context(), t, restores[1], serving)
		CheckAllPatients(t, awaitCluster(t, second), 20)
		serving.stop() // a node that joined also reveals the cluster
		first := beginStart(t.Context(), t, restores[0], second)
		first.awaitReason(t, "and stop r1, empty")

		// A node that has served is never held up again.
		awaitCluster(t, beginStart(t.Context(), t, restores[2], first, second))
	})
}
