package control

import (
	"encoding/json"
	"testing"
	"time"

	"vertebra/cluster/placement"
)

// A voter that has stored its log but says that it has not applied it is no spare, but does not yet make the status
// unhealthy.
func TestAVoterReportsThatItIsBehind(t *testing.T) {
	g := unconnected()
	var nodes []placement.Node
	for _, id := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, placement.Node{ID: id, Incarnation: "a", DataCentre: id, State: placement.Active})
	}
	p, err := placement.Initial(nodes, []placement.Shard{{Everywhere: true}}, placement.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	for _, behind := range []bool{false, true} {
		report := make([]groupsResponse, len(nodes))
		if err := json.Unmarshal([]byte(`{"leads":[{"Shard":0,"Leader":"n1@a","CaughtUp":["n3@a"]}]}`), &report[0]); err != nil {
			t.Fatal(err)
		}
		report[0].Leads[0].Servers = p.ReplicasOf(0)
		if behind {
			report[2].Behind = []placement.ShardID{0}
		}
		groups, settings, reports := g.poller.combineReports(nodes, report)
		if mayLead := len(groups[0].CaughtUp) > 0; mayLead == behind {
			t.Errorf("behind is %v, and %v have caught up", behind, groups[0].CaughtUp)
		}
		s := placement.Describe(p, nodes, groups, settings, time.Time{})
		s.AddHealth(reports.health)
		if !s.Healthy || s.CanStop("n2").CanStop == behind || !s.CanStop("n3").CanStop {
			t.Errorf("behind is %v: %s%s", behind, s.CanStop("n2").Text(), s.Text())
		}
	}
}
