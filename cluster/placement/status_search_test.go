package placement

import (
	"slices"
	"strings"
	"testing"
)

func TestAShardWithoutAnIndexIsARisk(t *testing.T) {
	building := func(seconds int64) *IndexReport {
		return &IndexReport{Shards: []ShardID{1}, Percent: 100 - int(seconds), SecondsLeft: seconds}
	}
	two := map[string]*IndexReport{"n01": building(10), "n02": building(60)}
	for name, c := range map[string]struct {
		reports map[string]*IndexReport
		change  func(*Status)
		risk    bool
	}{
		"one replica has its index": {two, func(*Status) {}, false},
		"that one is being copied":  {two, func(s *Status) { s.AddCopies(Copy{Shard: 1, Node: "n03"}) }, true},
		"that one is down":          {two, func(s *Status) { s.Shards[1].Replicas[2].Up = false }, true},
		"none has": {
			map[string]*IndexReport{"n01": building(10), "n02": building(60), "n03": building(5)}, func(*Status) {}, true,
		},
	} {
		s := newWorld(t, newNodes("a", "b", "c"), newShards(2), Settings{}).status()
		c.change(&s)
		s.AddSearches(c.reports)
		if s.Healthy == c.risk || !strings.Contains(s.Text(), "replicas to index, 40% done, about 1m0s left") {
			t.Errorf("%s:\n%s", name, s.Text())
		}
	}
}

func TestAMoveKeepsTheLastIndex(t *testing.T) {
	nodes := newNodes("a", "a", "b")
	old, added, other := nodes[0].Server(), nodes[1].Server(), nodes[2].Server()
	m := Move{Shard: 1, Add: added, As: Voter, Remove: old}
	building := &IndexReport{Shards: []ShardID{1}}
	for name, c := range map[string]struct {
		reports map[string]*IndexReport
		want    StepKind
	}{
		"only the old replica has one": {map[string]*IndexReport{"n02": building, "n03": building}, CatchUp},
		"another has one":              {map[string]*IndexReport{"n02": building}, Promote},
		"the new replica has one":      {map[string]*IndexReport{"n03": building}, Promote},
		"none has one":                 {map[string]*IndexReport{"n01": building, "n02": building, "n03": building}, Promote},
	} {
		g := Group{Shard: 1, Leader: other, CaughtUp: []Server{added}}
		g.Servers = []Replica{{1, old, Voter}, {1, other, Voter}, {1, added, Learner}}
		if got := m.Next(g.WithIndexes(m, nodes, c.reports), nodes); got.Kind != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestRemoteSearchesAreNoted(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "a"), newShards(8), Settings{})
	w.set("n02", func(n *Node) { n.Down = true })
	if got := w.status().remoteSearches(); got != nil {
		t.Errorf("with three data centres: %v", got)
	}
	w = newWorld(t, newNodes("a", "b", "c"), newShards(8), Settings{})
	w.nodes = newNodes("a", "b", "c", "d")
	w.settle()
	s := w.status()
	s.AddSearches(nil)
	const want = "a lacks 2 shards, b lacks 2 shards, c lacks 2 shards, d lacks 2 shards"
	if !s.Healthy || !slices.ContainsFunc(s.Problems, func(p Problem) bool { return strings.HasSuffix(p.Text, want) }) {
		t.Errorf("with four: %v", s.Problems)
	}
}
