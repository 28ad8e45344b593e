package placement

import (
	"strings"
	"testing"
	"time"
)

// blameOf returns the result of verdicts such as "10 20", in which nodes 1 and 2 find node 0 intermittent.
func blameOf(nodes []Node, verdicts string) Blame {
	reports := map[string]*Health{}
	for _, n := range nodes {
		reports[n.ID] = &Health{Unsteady: map[Server]Symptom{}}
	}
	for v := range strings.FieldsSeq(verdicts) {
		reports[nodes[v[0]-'0'].ID].Unsteady[nodes[v[1]-'0'].Server()] = Intermittent
	}
	return NewBlame(nodes, reports)
}

func TestLeadersAvoidUnsteadyNodes(t *testing.T) {
	for name, c := range map[string]struct {
		verdicts, leading, note string
		pinned                  bool
	}{
		"the leader":                   {verdicts: "10 20", leading: "b", note: "(a) is unsteady, as seen from"},
		"a follower that blames back":  {verdicts: "02 12 20", leading: "a", note: "(c) is unsteady, as seen from"},
		"a link":                       {verdicts: "01 10", leading: "c", note: "(a) has an unsteady link to"},
		"a link between the followers": {verdicts: "12 21", leading: "a", note: "(b) has an unsteady link to"},
		"every node":                   {verdicts: "01 12 20", leading: "a"},
		"a pinned leader":              {verdicts: "10 20", leading: "ab", pinned: true},
	} {
		w := newWorld(t, newNodes("a", "b", "c"), newShards(8), Settings{})
		w.measure(unequalTrips(), nil)
		w.settings.Blame = blameOf(w.nodes, c.verdicts)
		if c.pinned {
			w.settings.PinnedLeaders = map[ShardID]string{1: w.nodes[0].ID}
		}
		w.settle()
		text := Describe(w.placement, w.nodes, nil, w.settings, time.Time{}).Text()
		if got := w.leadingCentres(); got != c.leading || !strings.Contains(text, c.note) {
			t.Errorf("%s: the leaders are in %s, want %s and the note %q:\n%s", name, got, c.leading, c.note, text)
		}
	}
}

func TestLargerDataCentreSharesTheBlameForALink(t *testing.T) {
	if blame := blameOf(newNodes("a", "b", "b", "c"), "01 02 10 20"); len(blame) != 3 {
		t.Errorf("got %v, want all nodes of a and b", blame)
	}
}

func TestIntermittentNodeNeedsNoRestart(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(2), Settings{})
	w.settle()
	w.nodes[0], _ = w.nodes[0].WithLiveness(true, time.Time{})
	for verdicts, want := range map[string]string{"": "start it again", "10 20": "is unreachable again"} {
		w.settings.Blame = blameOf(w.nodes, verdicts)
		if text := Describe(w.placement, w.nodes, nil, w.settings, time.Time{}).Text(); !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}

func TestLeadersLeaveADataCentreBeyondLeaseRange(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(8), Settings{})
	w.measure(unequalTrips(), nil)
	reports := localities(w.nodes, roundTrips{"ab": 220, "ac": 240, "bc": 70}, nil)
	reports[w.nodes[0].ID].LeaseRange = 160 * time.Millisecond
	w.settings.Geography = NewGeography(w.nodes, reports)
	w.settle()
	if got := w.leadingCentres(); got != "bc" {
		t.Errorf("the leaders are in %s", got)
	}
}
