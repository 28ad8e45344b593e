package placement

import (
	"slices"
	"strings"
	"testing"
)

func TestNarrowLinksCarryNoMajority(t *testing.T) {
	narrow := Link{State: LinkNarrow, BytesPerSecond: 3 << 10, NeedsBytesPerSecond: 100 << 10}
	for _, c := range []struct {
		name      string
		nodes     int
		fault     func(faultyWorld)
		stoppable string
		problem   string
	}{
		{"one direction", 3, func(w faultyWorld) { w.link("n02", "n01", narrow) },
			"n01 n02", "n01 (leeds) has a narrow link to n02, which carries 3.0 KiB/s and needs 100 KiB/s"},
		{"a failed measurement", 3, func(w faultyWorld) { w.link("n02", "n01", Link{State: LinkNarrow}) },
			"n01 n02", "did not carry a probe in time"},
		{"a failed measurement and a result", 3, func(w faultyWorld) {
			w.link("n01", "n02", Link{State: LinkNarrow})
			w.link("n02", "n01", narrow)
		}, "n01 n02", "3.0 KiB/s"},
		{"one link of five nodes", 5, func(w faultyWorld) { w.link("n02", "n01", narrow) },
			"n01 n02 n03 n04 n05", "narrow link to n02"},
		{"all links of one of five nodes, which may be elected", 5, func(w faultyWorld) {
			for _, from := range []string{"n01", "n02", "n03", "n04"} {
				w.link(from, "n05", narrow)
			}
		}, "n05", "n05 (london) has a narrow link to n01 and n02 and n03 and n04"},
		{"a narrow and a cut link", 5, func(w faultyWorld) {
			w.link("n01", "n02", narrow)
			w.link("n01", "n03", Link{State: LinkCut})
		}, "n01 n02 n03", "narrow link to n02"},
	} {
		w := newFaultyWorld(t, c.nodes)
		c.fault(w)
		s := w.assess()
		var stoppable []string
		for _, n := range s.Nodes {
			v := s.CanStop(n.ID)
			if v.CanStop {
				stoppable = append(stoppable, n.ID)
			}
			if loss := s.Losses(n.ID)[1]; loss.Stops == v.CanStop || loss.Stops && !strings.Contains(v.Text(), "is narrow") {
				t.Errorf("%s: removal says %q, and can-stop %q", c.name, loss, v.Text())
			}
		}
		got := problemLines(s)
		if strings.Join(stoppable, " ") != c.stoppable || s.Healthy || !strings.Contains(got, c.problem) || strings.Contains(got, "outage") {
			t.Errorf("%s: can stop %v, healthy %v:\n%s", c.name, stoppable, s.Healthy, got)
		}
	}
}

func TestRemovalDiscountsANodeThatIsFarBehindElsewhere(t *testing.T) {
	w := newFaultyWorld(t, 3)
	w.lag("n03", lastingLag)
	if loss := w.assess().Losses("n01")[0]; loss.Shard != 0 || !loss.Stops {
		t.Errorf("n03 is far behind in shard 1, and the removal says %q", loss)
	}
}

func TestFellowVoters(t *testing.T) {
	w := newFaultyWorld(t, 3)
	w.nodes = append(w.nodes, Node{ID: "spare", Incarnation: "a", DataCentre: "leeds", State: Active})
	w.set("n03", func(n *Node) { n.Down = true })
	s := w.status()
	for node, want := range map[string][]Server{"n01": {{"n02", "a"}}, "n03": nil, "spare": nil} {
		if got := s.FellowVoters(node); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", node, got, want)
		}
	}
	if got := newFaultyWorld(t, 2).status().FellowVoters("n01"); got != nil {
		t.Errorf("with two voters: got %v", got)
	}
}
