package control

import (
	"log/slog"
	"testing"
	"time"

	"vertebra/cluster/membership"
	"vertebra/cluster/requests"
	"vertebra/cluster/shard"
)

// If a node and its copy start together and open their data before they meet, the later one stops.
func TestLaterDuplicateStops(t *testing.T) {
	began := time.Now()
	first, second := membership.Node{ID: "n1", Started: began.Add(10 * time.Second)}, membership.Node{ID: "n1", Started: began.Add(11 * time.Second)}
	stops := func(began time.Time, self, other membership.Node) bool {
		g := New(&shard.Host{Started: began, Log: slog.New(slog.DiscardHandler)}, new(requests.Router), nil, Config{})
		close(g.Connections.gossiping)
		g.startup.onGossipEvent(membership.Event{Kind: membership.Conflict, Self: true, Member: membership.Member{Node: self}, Was: other})
		return len(g.fatal.first) > 0
	}
	if stops(began, first, second) || !stops(began.Add(time.Second), second, first) {
		t.Error("not the later one alone")
	}
}
