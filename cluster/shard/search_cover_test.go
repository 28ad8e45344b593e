package shard

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"vertebra/cluster/placement"
)

// twelveNodes is a cluster of the nodes a0 to c3. Each shard is on the three nodes with the same digit.
type twelveNodes struct {
	Peers
	ClusterMap
	// If centres is set, a node's letter is its data centre.
	centres bool
	// If set, slow is a server with a long round trip.
	slow string
}

func (c *twelveNodes) Alive(placement.Server) bool { return true }

func (c *twelveNodes) Replicas(id ShardID) (replicas []placement.Replica) {
	for _, letter := range "abc" {
		server := placement.Server{Node: string([]rune{letter, '0' + rune(id%4)}), Incarnation: "1"}
		replicas = append(replicas, placement.Replica{Server: server})
	}
	return replicas
}

func (c *twelveNodes) Centre(node string) string {
	if c.centres {
		return node[:1]
	}
	return ""
}

func (c *twelveNodes) ShortestRoundTrip(server string) (time.Duration, bool) {
	if server == c.slow {
		return 20 * time.Millisecond, true
	}
	return time.Duration(server[0]) * time.Microsecond, true
}

// remoteShards returns the shards that a node lacks.
func (c *twelveNodes) remoteShards(node string, total ShardID) (shards []*Shard) {
	h := &Host{Server: node + "@1", DataCentre: c.Centre(node), Peers: c, Places: c}
	for id := range total {
		if byte(id%4) != node[1]-'0' {
			shards = append(shards, &Shard{ID: id, Host: h})
		}
	}
	return shards
}

func TestEquallyNearNodesShareTheLoad(t *testing.T) {
	// Each node needs three others. If all chose alike, four nodes would serve nine each.
	for centres, limit := range map[bool]int{true: 3, false: 6} {
		c, searches, reads := &twelveNodes{centres: centres}, map[string]int{}, map[string]int{}
		for i := range 12 {
			shards := c.remoteShards(fmt.Sprintf("%c%d", 'a'+i/4, i%4), 4)
			parts, _ := cover(shards, nil)
			for _, p := range parts {
				searches[p.server]++
			}
			for _, s := range shards {
				reads[s.RemoteReplicas()[0].server]++
			}
		}
		for _, served := range []map[string]int{searches, reads} {
			if slices.Max(slices.Collect(maps.Values(served))) > limit {
				t.Errorf("data centres %t: a node serves more than %d others: %v", centres, limit, served)
			}
		}
	}
}

func TestCoverCache(t *testing.T) {
	c, cache, now := &twelveNodes{centres: true}, coverCache{}, time.Now()
	all := c.remoteShards("a0", 4)
	for _, step := range []struct {
		name    string
		after   time.Duration
		slow    string
		failing map[string]bool
		shards  []*Shard
		usesA1  bool
	}{
		{name: "first search", shards: all, usesA1: true},
		{name: "one shard", shards: all[2:]},
		{name: "cached", slow: "a1@1", shards: all, usesA1: true},
		{name: "expired", after: RefreshInterval, slow: "a1@1", shards: all},
		{name: "recovered", after: RefreshInterval, shards: all, usesA1: true},
		{name: "failed", failing: map[string]bool{"a1@1": true}, shards: all},
		{name: "after the failure", slow: "a1@1", shards: all},
		{name: "fewer shards", shards: all[1:]},
		{name: "other shards", shards: all[:2], usesA1: true},
	} {
		c.slow, now = step.slow, now.Add(step.after)
		parts, left := cache.get(step.shards, step.failing, now)
		usesA1 := slices.ContainsFunc(parts, func(p coverPart) bool { return p.server == "a1@1" })
		if usesA1 != step.usesA1 || len(parts) != len(step.shards) || len(left) > 0 {
			t.Errorf("%s: got %v, and %d shards are left", step.name, parts, len(left))
		}
	}
}

func BenchmarkCover(b *testing.B) {
	for _, total := range []ShardID{24, 96} {
		shards := (&twelveNodes{centres: true}).remoteShards("a0", total)
		b.Run(fmt.Sprint(total, "/computed"), func(b *testing.B) {
			for b.Loop() {
				cover(shards, nil)
			}
		})
		b.Run(fmt.Sprint(total, "/cached"), func(b *testing.B) {
			var cache coverCache
			for b.Loop() {
				cache.get(shards, nil, time.Now())
			}
		})
	}
}
