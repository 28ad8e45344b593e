package placement

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
)

// mergingPlacement has four data shards on six nodes, of which the last is to be merged into its neighbour.
func mergingPlacement(t *testing.T) (Placement, []Node) {
	var nodes []Node
	for i := range 6 {
		nodes = append(nodes, Node{ID: fmt.Sprint("n", i), Incarnation: "1", DataCentre: fmt.Sprint("dc", i%3), State: Active})
	}
	shards := []Shard{{Low: 4096, High: 4096, Everywhere: true}}
	for i := range uint16(4) {
		shards = append(shards, Shard{ID: ShardID(i + 1), Low: 1024 * i, High: 1024*i + 1023})
	}
	p, err := Initial(nodes, shards, Settings{})
	if err == nil {
		p, err = p.WithMerge(Merge{Shard: 4, Into: 3})
	}
	if err != nil {
		t.Fatal(err)
	}
	return p, nodes
}

// The shard to be absorbed moves to its neighbour's nodes and stays there regardless of balance.
func TestAMergeGivesBothShardsTheSameServers(t *testing.T) {
	p, nodes := mergingPlacement(t)
	servers := func(id ShardID) (all []Server) {
		for _, r := range p.ReplicasOf(id) {
			all = append(all, r.Server)
		}
		return all
	}
	want, moves := servers(3), Simulate(p, nodes, Settings{}, time.Time{}).Moves
	if slices.Equal(servers(4), want) {
		t.Fatal("they have the same servers from the start")
	}
	for _, m := range moves {
		p.Replicas[slices.Index(p.Replicas, Replica{m.Shard, m.Remove, Voter})].Server = m.Add
	}
	slices.SortFunc(p.Replicas, compareReplicas)
	if !slices.Equal(servers(4), want) || !slices.Equal(servers(3), want) {
		t.Errorf("after %v they have %v and %v", moves, servers(4), servers(3))
	}
}

func TestTheNumberOfAMergedShardIsNotUsedAgain(t *testing.T) {
	p, _ := mergingPlacement(t)
	p, changed := p.ObserveSlots([]Shard{{ID: 3, Generation: 1, Low: 2048, High: 4095}})
	if _, known := p.Shard(4); !changed || known || len(p.Merges)+len(p.ReplicasOf(4)) > 0 {
		t.Fatalf("after the merge there is %+v", p)
	}
	stored, err := EncodePlacement(p)
	if err == nil {
		p, err = DecodePlacement(stored)
	}
	if _, split, failed := p.WithSplit(3, "", time.Time{}); err != nil || failed != nil || split.New != 5 {
		t.Errorf("the next split is %+v: %v, %v", split, err, failed)
	}
}

func TestRecoveryReversesMerge(t *testing.T) {
	p, _ := mergingPlacement(t)
	for changed, want := range map[uint64]Merge{1 << 20: {Shard: 4, Into: 3}, 1 << 40: {Shard: 3, Into: 4}} {
		if next, _ := p.SwapMergeDirections([]Group{{Shard: 3, Changed: 100}, {Shard: 4, Changed: changed}}); !reflect.DeepEqual(next.Merges, []Merge{want}) {
			t.Errorf("with a log of %d entries the merge is %+v", changed, next.Merges)
		}
	}
}
