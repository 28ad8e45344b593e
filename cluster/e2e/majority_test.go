package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/cluster"
	. "vertebra/cluster/clustertest"
	"vertebra/lab/simnet"
	"vertebra/lab/testenv"
)

func TestOnlyNodesThatAreCutOffFailTheMajorityCheck(t *testing.T) {
	t.Parallel()
	// Each digit is a data centre. The control group's leader is in 0.
	for name, c := range map[string]struct {
		nodes  int
		cuts   []string
		cutOff string
	}{
		"a follower":  {3, []string{"02", "12"}, "2"},
		"the leader":  {3, []string{"01", "02"}, "0"},
		"no majority": {3, []string{"01", "02", "12"}, "012"},
		"a detour":    {3, []string{"02"}, ""},
		"a data centre with nodes that do not vote": {9, []string{"02", "12"}, "2"},
		"a detour for a data centre":                {9, []string{"02"}, ""},
	} {
		RunSimulated(t, name, func(t *testing.T) {
			if c.nodes > 3 {
				testenv.RequireLong(t)
			}
			nodes := StartCluster(t, c.nodes, OnOwnHost(t, 2), func(c *cluster.Config) {
				c.DataCentre = fmt.Sprint("dc", c.NodeID[1]%3)
			})
			Settle(t, nodes[0])
			Pause(t, 2*time.Second) // a round of link checks sees the first leader
			nodes = controlLeaderFirst(t, nodes)
			var restores []func()
			for i, from := range nodes {
				for j, to := range nodes {
					if slices.Contains(c.cuts, fmt.Sprintf("%d%d", min(i%3, j%3), max(i%3, j%3))) {
						restores = append(restores, Degrade(t, from, to, simnet.Conditions{Cut: true}))
					}
				}
			}
			check := func(n *cluster.Node) error { return errors.Join(n.CheckReady(), n.Control().Monitor.CheckMajority()) }
			for cut := time.Now(); time.Since(cut) < 45*time.Second; {
				Pause(t, 250*time.Millisecond)
				since := time.Since(cut)
				for i, n := range nodes {
					cutOff := strings.Contains(c.cutOff, fmt.Sprint(i%3))
					mayFail, mustFail := cutOff && since >= 5*time.Second, cutOff && since >= 11*time.Second
					if err := check(n); err != nil && !mayFail || err == nil && mustFail {
						t.Fatalf("node %d, %v after the cut: %v", i, since, err)
					}
				}
			}
			for _, n := range nodes {
				if check(n) == nil {
					checkServes(t, n)
				}
			}
			for _, restore := range restores {
				restore()
			}
			for _, n := range nodes {
				Until(t, "the node passes again", func() bool { return check(n) == nil })
			}
		})
	}
}
