package placement

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// knownConfig is the latest voter configuration that a server has received.
type knownConfig struct {
	index  uint64
	voters []Server
}

func (w *world) hears(s Server) bool { return w.live(s) && !w.deaf[s] }

// replicateConfig replicates the current configuration to the servers that the leader can reach.
func (w *world) replicateConfig(g *Group) {
	if w.deaf == nil {
		return
	}
	if w.heard[g.Shard] == nil {
		w.heard[g.Shard] = map[Server]knownConfig{}
	}
	known := w.heard[g.Shard]
	late := func(s Server) bool { return known[s].index < g.Index }
	g.Behind = nil
	for _, r := range g.Servers {
		if w.hears(r.Server) || known[r.Server].index == 0 {
			known[r.Server] = knownConfig{g.Index, votersOf(*g)}
		}
		if r.Role == Voter && late(r.Server) {
			g.Behind = append(g.Behind, r.Server)
		}
	}
	g.CaughtUp = slices.DeleteFunc(slices.Clone(g.CaughtUp), late)
}

// toggleIsolation toggles whether leaders can reach s, unless a group would lose its quorum.
func (w *world) toggleIsolation(s Server) {
	w.deaf[s] = !w.deaf[s]
	for _, g := range w.groups {
		if !quorate(*g, w.hears) {
			w.deaf[s] = false
		}
	}
	w.elect()
}

// elects reports whether the given live voters can elect a leader. A voter rejects a candidate that is missing from its
// configuration or has a shorter log. In the worst case, the least widely known candidates have the longest logs.
func (w *world) elects(g Group, voters []Server) bool {
	known := w.heard[g.Shard]
	votes := func(candidate Server, of []Server) (votes int) {
		for _, v := range of {
			if slices.Contains(known[v].voters, candidate) {
				votes++
			}
		}
		return votes
	}
	longestFirst := slices.SortedFunc(slices.Values(voters), func(a, b Server) int {
		if known[a].index != known[b].index {
			return int(known[b].index) - int(known[a].index)
		}
		return votes(a, voters) - votes(b, voters)
	})
	for i, candidate := range longestFirst {
		if votes(candidate, longestFirst[i:]) >= majority(len(votersOf(g))) {
			return true
		}
	}
	return false
}

// leaderless returns a live quorum that could never elect a leader if one other voter were lost, or nil.
func (w *world) leaderless(g Group) []Server {
	voters := votersOf(g)
	gone := func(s Server) bool {
		return !slices.ContainsFunc(w.nodes, func(n Node) bool { return n.Server() == s && n.State != Removed })
	}
	if len(voters)%2 == 0 || slices.ContainsFunc(voters, gone) {
		return nil // during a move or before a repair, another failure may be fatal
	}
	for i := range voters {
		left := slices.Delete(slices.Clone(voters), i, i+1)
		if len(left) >= majority(len(voters)) && !w.elects(g, left) {
			return left
		}
	}
	return nil
}

// Under any sequence of events and stale configurations, the remaining voters can elect a leader after one is lost, and
// every move finishes.
func TestHealthyVotersElectALeader(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		settings := Settings{Voters: rapid.SampledFrom([]int{3, 5}).Draw(t, "voters"), Moves: 4}
		var centres []string
		for i := range rapid.IntRange(settings.Voters+1, 9).Draw(t, "nodes") {
			centres = append(centres, fmt.Sprintf("dc%d", i%3))
		}
		w := newWorld(t, newNodes(centres...), newShards(2), settings)
		w.deaf, w.heard = map[Server]bool{}, map[ShardID]map[Server]knownConfig{}
		for range rapid.IntRange(1, 8).Draw(t, "events") {
			if rapid.Bool().Draw(t, "hearing") {
				w.toggleIsolation(rapid.SampledFrom(w.nodes).Draw(t, "who").Server())
			} else {
				w.randomEvent(t)
			}
			for range rapid.IntRange(0, 12).Draw(t, "rounds") {
				w.round()
				for _, g := range w.groups {
					if left := w.leaderless(*g); left != nil {
						t.Fatalf("shard %d has %v; nobody leads %v, of whom have not heard %v", g.Shard, votersOf(*g), left, g.Behind)
					}
				}
			}
			w.sound()
		}
		clear(w.deaf)
		w.elect()
		w.now = w.now.Add(time.Hour)
		w.settle()
		w.sound()
		w.checkDrained()
	})
}

// One of five voters is lost, and another is up but receives no log. The repair restores fault tolerance, so it must
// not wait for the stale voter.
func TestRepairDespiteStaleVoter(t *testing.T) {
	w := newWorld(t, newNodes("a", "a", "a", "a", "a", "a"), newShards(2), Settings{Voters: 5})
	w.deaf, w.heard = map[Server]bool{}, map[ShardID]map[Server]knownConfig{}
	voters := votersOf(*w.groups[1])
	w.toggleIsolation(voters[0])
	w.set(voters[1].Node, func(n *Node) { n.State, n.Down = Removed, true })
	w.settle()
	w.sound()
	for _, g := range w.groups {
		if now := votersOf(*g); len(now) != 5 || slices.Contains(now, voters[1]) {
			t.Errorf("shard %d has %v: %+v", g.Shard, now, w.placement.Moves)
		}
	}
}

// Six voters tolerate two failures, like five, but only if the other four know each other. A shard therefore grows
// beyond five voters only when all have the current configuration.
func TestGrowthWaitsForStaleVoter(t *testing.T) {
	w := newWorld(t, newNodes("a", "a", "a", "a", "a", "a", "a"), newShards(1), Settings{Voters: 5})
	w.deaf, w.heard = map[Server]bool{}, map[ShardID]map[Server]knownConfig{}
	g := w.groups[1]
	deaf := votersOf(*g)[0]
	w.toggleIsolation(deaf)
	g.Index++ // the change that the stale voter misses
	w.settings.Voters = 7
	for hears, want := range []int{5, 7} {
		if hears > 0 {
			w.toggleIsolation(deaf)
		}
		w.settle()
		if now := votersOf(*g); len(now) != want {
			t.Errorf("%v vote, want %d; have not heard: %v", now, want, g.Behind)
		}
	}
}
