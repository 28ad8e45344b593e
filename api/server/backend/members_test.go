package backend

import (
	"reflect"
	"testing"

	"vertebra/cluster/placement"
)

func TestMembersHaveClientAddressesAndSlots(t *testing.T) {
	nodes := []placement.Node{
		{ID: "n1", Incarnation: "a", Addresses: placement.Addresses{HTTP: ":8080", GRPC: "pod:9090", Peer: "peer:1"}},
		{ID: "n2", Incarnation: "a", Addresses: placement.Addresses{HTTP: "web:80", GRPC: "[::]:9090", Peer: "peer:1"}},
		{ID: "n3", Incarnation: "new", Addresses: placement.Addresses{HTTP: "web:0", GRPC: "0.0.0.0:9090"}},
		{ID: "n4", Incarnation: "a", State: placement.Removed},
	}
	p := placement.Placement{Shards: []placement.Shard{{ID: 0}, {ID: 1, High: 99}, {ID: 2, Low: 100, High: 4095}}}
	for shard, holders := range [][]string{{"n1", "n2"}, {"n1", "n2"}, {"n2", "n3"}} {
		for _, id := range holders {
			server := placement.Server{Node: id, Incarnation: "a"}
			p.Replicas = append(p.Replicas, placement.Replica{Shard: placement.ShardID(shard), Server: server})
		}
	}
	want := []Member{
		{ID: "n1", Server: "n1@a", HTTP: "pod:8080", GRPC: "pod:9090", Holds: [][2]uint16{{0, 99}}, Leads: [][2]uint16{{0, 99}}},
		{ID: "n2", Server: "n2@a", HTTP: "web:80", GRPC: "peer:9090", Holds: [][2]uint16{{0, 99}, {100, 4095}}},
		{ID: "n3", Server: "n3@new"},
	}
	if got := MembersOf(nodes, p, map[placement.ShardID]string{1: "n1@a", 2: ""}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
