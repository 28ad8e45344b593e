package control

import (
	"encoding/json"
	"testing"
	"time"

	"vertebra/cluster/placement"
)

// A release that reports no health is not blamed for it, and its leader's knowledge of who has caught up is used.
func TestReportsOfAnEarlierRelease(t *testing.T) {
	g := unconnected()
	var nodes []placement.Node
	for _, id := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, placement.Node{ID: id, Incarnation: "a", DataCentre: id, State: placement.Active})
	}
	p, err := placement.Initial(nodes, []placement.Shard{{Everywhere: true}}, placement.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	for caughtUp, canStop := range map[string]bool{`"n1@a","n2@a","n3@a"`: true, `"n1@a","n2@a"`: false} {
		report := make([]groupsResponse, len(nodes))
		if err := json.Unmarshal([]byte(`{"leads":[{"Shard":0,"Leader":"n1@a","CaughtUp":[`+caughtUp+`]}]}`), &report[0]); err != nil {
			t.Fatal(err)
		}
		report[0].Leads[0].Servers = p.ReplicasOf(0)
		groups, settings, reports := g.poller.combineReports(nodes, report)
		s := placement.Describe(p, nodes, groups, settings, time.Time{})
		s.AddHealth(reports.health)
		if !s.Healthy || s.CanStop("n2").CanStop != canStop || !s.CanStop("n3").CanStop {
			t.Errorf("%s have caught up: %s%s", caughtUp, s.CanStop("n2").Text(), s.Text())
		}
	}
}
