package clustertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
)

// HangTimeout is how long a test waits for a condition before it reports a hang.
const HangTimeout = 3 * time.Minute

// Until polls a condition until it holds. If it never does, Until fails the test with the description.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(HangTimeout); !holds(); <-poll.C {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// RetryUntilLeader calls an idempotent function, retrying while a shard has no leader.
func RetryUntilLeader(t testing.TB, do func() error) {
	t.Helper()
	Until(t, "every shard has a leader", func() bool {
		err := do()
		if err != nil && !errors.Is(err, base.ErrUnavailable) && !errors.Is(err, base.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		return err == nil
	})
}

// NoError fails the test if any of the errors is not nil.
func NoError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// AwaitReady waits until a node can serve every shard.
func AwaitReady(t testing.TB, n *cluster.Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), HangTimeout)
	defer cancel()
	if err := n.Ready(ctx); err != nil {
		t.Fatal(n.Identity().Node, err)
	}
}

// IsSettled reports whether the cluster is healthy and has no moves in progress.
func IsSettled(t testing.TB, n *cluster.Node) bool {
	t.Helper()
	status, err := n.Status(t.Context())
	// A new cluster is healthy before its placement is stored and its nodes have registered their versions.
	return err == nil && status.Healthy && len(status.Moves) == 0 && hasRegistered(n)
}

// hasRegistered reports whether the placement is stored and all active nodes have registered their versions.
func hasRegistered(n *cluster.Node) bool {
	e := n.Control().Directory.Load()
	return e.Stored && !slices.ContainsFunc(e.Nodes, func(node placement.Node) bool {
		return node.State == placement.Active && e.NodeVersions[node.ID] == 0
	})
}

// Settle waits until the cluster [IsSettled], and prints its status if it never is.
func Settle(t testing.TB, n *cluster.Node) {
	t.Helper()
	defer func() {
		if t.Failed() {
			status, err := n.Status(context.Background())
			t.Logf("%v\n%s", err, status.Text())
		}
	}()
	Until(t, "the cluster has settled", func() bool { return IsSettled(t, n) })
}

// HasRegistered reports whether a node has completed registration, whose last step stores the cluster ID.
func HasRegistered(n *cluster.Node) bool {
	formed, err := n.Host().Store.Log(0).Stable("formation")
	return err == nil && strings.Contains(string(formed), `"cluster":`)
}

// CheckNoneFailed checks that no node has reported a fatal error.
func CheckNoneFailed(t testing.TB, nodes []*cluster.Node) {
	t.Helper()
	for _, n := range nodes {
		select {
		case err := <-n.Failed():
			t.Errorf("%s failed: %v", n.Identity().Node, err)
		default:
		}
	}
}
