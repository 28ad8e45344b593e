package membership

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"
)

func ids(members []Member) (ids []string) {
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	return ids
}

// Two clusters that mixed before they knew their IDs separate once they do. A node without a cluster ID is accepted.
func TestMixedClustersSeparate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, watchers := three(t, n)
		nodes[0].SetCluster(1)
		nodes[1].SetCluster(1)
		pass(10 * time.Minute)
		if got := ids(nodes[0].Members()); len(got) != 3 {
			t.Errorf("n1 sees %v: n3 does not say of which cluster it is", got)
		}
		nodes[2].SetCluster(2)
		await(t, 10*time.Minute, "they part", func() bool {
			return slices.Equal(ids(nodes[0].Members()), []string{"n1", "n2"}) &&
				slices.Equal(ids(nodes[1].Members()), []string{"n1", "n2"}) && slices.Equal(ids(nodes[2].Members()), []string{"n3"})
		})
		if len(watchers[0].of(Foreign, "n3")) == 0 {
			t.Errorf("n1 was told %v", watchers[0].events)
		}
		late := startGossip(t, testConfig(n, 4))
		if err := late.Join(t.Context(), []string{nodes[0].Address()}); err != nil {
			t.Fatal(err)
		}
		await(t, time.Minute, "a node that has no cluster yet is let in", func() bool { return liveness(nodes[1], "n4") == Alive })
	})
}

// A node of another cluster fails to join, with a clear error. Sharing an ID with a member stops neither node.
func TestAnotherClusterIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNetwork(t)
		nodes, watchers := three(t, n)
		for _, g := range nodes {
			g.SetCluster(1)
		}
		w := &watcher{}
		config := testConfig(n, 9)
		config.Node.ID, config.OnEvent = "n2", w.see
		other := startGossip(t, config)
		other.SetCluster(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := other.Join(ctx, []string{nodes[0].Address()}); err == nil || !strings.Contains(err.Error(), "another cluster") {
			t.Errorf("joined with %v", err)
		}
		if found := nodes[0].ForeignNodes(); len(found) != 1 || found[0].Address != other.Address() {
			t.Errorf("n1 noted %+v", found)
		}
		pass(10 * time.Minute)
		if found := nodes[0].ForeignNodes(); len(found) != 1 {
			t.Errorf("it still tries, and n1 notes %+v", found)
		}
		for _, w := range append(watchers, w) {
			if len(w.of(Conflict, "n2")) > 0 || len(w.of(Lost, "n2")) > 0 {
				t.Errorf("told %v", w.events)
			}
		}
		if got := ids(other.Members()); !slices.Equal(got, []string{"n2"}) {
			t.Errorf("the other cluster sees %v", got)
		}
		if err := other.Close(); err != nil {
			t.Error(err)
		}
		pass(2 * foreignTTL)
		if found := nodes[0].ForeignNodes(); len(found) > 0 {
			t.Errorf("it has ended, and n1 notes %+v", found)
		}
	})
}
