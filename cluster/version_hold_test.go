package cluster_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	. "vertebra/cluster/clustertest"
	"vertebra/cluster/placement"
	"vertebra/cluster/versions"
)

func previousRelease(c *cluster.Config) { c.MaxVersion = versions.Oldest }
func holdingVersion(c *cluster.Config)  { c.HoldVersion = true }

// awaitProblem waits until the node's status has a problem of the given severity that contains text.
func awaitProblem(t *testing.T, n *cluster.Node, severity placement.Severity, text string) {
	t.Helper()
	Until(t, "the status says "+text, func() bool {
		status, err := n.Status(t.Context())
		return err == nil && slices.ContainsFunc(status.Problems, func(p placement.Problem) bool {
			return p.Severity == severity && strings.Contains(p.Text, text)
		})
	})
}

func TestHeldVersionAllowsRollbackUntilFinalised(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		const previous = versions.Oldest
		nodes := StartCluster(t, 3, previousRelease)
		untilWriting(t, nodes, previous)
		replace := func(i int, release func(*cluster.Config)) {
			CloseNode(t, nodes[i])
			nodes[i] = restart(t, nodes[i], release, []*cluster.Node{nodes[(i+1)%3]})
			AwaitReady(t, nodes[i])
			CheckNoneFailed(t, nodes)
		}
		finalise := func() error {
			_, err := nodes[0].Control().Versions.Finalise(t.Context())
			return err
		}
		for i := range nodes {
			replace(i, holdingVersion)
		}
		awaitProblem(t, nodes[0], placement.Note, "by n1, n2, n3, so")
		untilWriting(t, nodes, previous)

		// The record of n3's hold outlives the rollback, and must not count.
		replace(2, previousRelease)
		awaitProblem(t, nodes[0], placement.Note, "by n1, n2, so")
		if refused, ok := errors.AsType[*base.RefusedError](finalise()); !ok || !strings.Contains(refused.Reason, "remove n3 first") {
			t.Fatalf("finalising with an older node: %v", refused)
		}
		replace(2, holdingVersion)
		awaitProblem(t, nodes[0], placement.Note, "by n1, n2, n3, so")
		untilWriting(t, nodes, previous)

		for range 2 {
			RetryUntilLeader(t, finalise)
		}
		untilWriting(t, nodes, versions.Newest)
		replace(1, holdingVersion)
		untilWriting(t, nodes, versions.Newest)
		CloseNode(t, nodes[2])
		nodes[2] = restart(t, nodes[2], previousRelease, nodes)
		if err := <-nodes[2].Failed(); !errors.Is(err, base.ErrTooOld) {
			t.Errorf("rolling back after finalising: %v", err)
		}
	})
}

// A node that has just failed still counts as running, so finalising begins but cannot end.
func TestUnfinishedFinalisingDoesNotOutliveARollback(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, previousRelease)
		untilWriting(t, nodes, versions.Oldest)
		start := func(i int, release func(*cluster.Config)) {
			nodes[i] = restart(t, nodes[i], release, []*cluster.Node{nodes[(i+1)%3]})
			AwaitReady(t, nodes[i])
		}
		replace := func(release func(*cluster.Config), which ...int) {
			for _, i := range which {
				CloseNode(t, nodes[i])
				start(i, release)
			}
		}
		replace(holdingVersion, 0, 1, 2)
		awaitProblem(t, nodes[0], placement.Note, "by n1, n2, n3, so")
		PinLeader(t, nodes, 0, "n1")

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		cluster.Kill(nodes[2])
		_, err := nodes[0].Control().Versions.Finalise(ctx)
		if err == nil || !strings.Contains(err.Error(), "these nodes respond: n3") {
			t.Fatalf("finalising without n3: %v", err)
		}
		awaitProblem(t, nodes[0], placement.Note, "these nodes respond: n3")

		start(2, previousRelease)
		replace(previousRelease, 0, 1)
		replace(holdingVersion, 0, 1, 2)
		awaitProblem(t, nodes[0], placement.Note, "by n1, n2, n3, so the upgrade can be rolled back")
		untilWriting(t, nodes, versions.Oldest)

		RetryUntilLeader(t, func() error {
			_, err := nodes[0].Control().Versions.Finalise(t.Context())
			return err
		})
		untilWriting(t, nodes, versions.Newest)
	})
}

func TestFinalisingDoesNotReleaseTheNextUpgrade(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		config := NodeConfig(t.TempDir())
		config.HoldVersion = true
		releases := []int{versions.Oldest, versions.Newest, versions.Newest + 1}
		for i, version := range releases {
			config.MaxVersion = version
			n := StartNode(t, config)
			if i > 0 {
				awaitProblem(t, n, placement.Note, "the cluster version is held")
				untilWriting(t, []*cluster.Node{n}, releases[i-1])
				if got, err := n.Control().Versions.Finalise(t.Context()); got != version || err != nil {
					t.Fatalf("finalised version %d, %v; want %d", got, err, version)
				}
			}
			untilWriting(t, []*cluster.Node{n}, version)
			CloseNode(t, n)
		}
	})
}

func TestNewClusterIsNotHeld(t *testing.T) {
	Simulate(t, func(t *testing.T) {
		nodes := StartCluster(t, 3, holdingVersion)
		nodes = append(nodes, StartJoining(t, nodes[0], NetworkConfig(t, t.TempDir(), "n4", holdingVersion)))
		untilWriting(t, nodes, versions.Newest)
	})
}
