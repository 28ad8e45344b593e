package placement

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// centresNamed returns the data centres that the texts call critical.
func centresNamed(texts []string) string {
	var centres string
	for _, text := range texts {
		if rest, ok := strings.CutPrefix(text, "the loss of data centre "); ok {
			centres += rest[:1]
		}
	}
	return centres
}

func criticalInStatus(w *world) (s Status, centres string) {
	s = w.status()
	s.AddHealth(nil)
	var texts []string
	for _, p := range s.Problems {
		texts = append(texts, p.Text)
	}
	return s, centresNamed(texts)
}

func TestCriticalCentresAreForeseenAndReported(t *testing.T) {
	voters := func(n int) func(*world) { return func(w *world) { w.settings.Voters = n } }
	removeThird := func(w *world) { w.set("n03", func(n *Node) { n.State, n.Down = Removed, true }) }
	for _, c := range []struct {
		layout string
		change func(*world)
		want   string
	}{
		{"aaa", voters(3), ""},
		{"abc", voters(3), ""},
		{"abcab", voters(5), ""},
		{"abcaa", voters(3), ""},
		{"abcaa", voters(5), "a"},
		{"abcd", voters(4), ""},
		{"abca", voters(4), "a"},
		{"abca", removeThird, "a"},
		{"abcab", removeThird, "ab"},
	} {
		w := newWorld(t, newNodes(strings.Split(c.layout, "")...), newShards(4), Settings{})
		c.change(w)
		foreseen := centresNamed(Simulate(w.placement, w.nodes, w.settings, w.now).Warnings)
		w.settle()
		if s, got := criticalInStatus(w); got != c.want || foreseen != c.want || !s.Healthy {
			t.Errorf("%s: foresaw %q and reported %q, want %q:\n%s", c.layout, foreseen, got, c.want, s.Text())
		}
	}
}

func TestCriticalCentresAgreeWithCanStop(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		layout := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 3, 5).Draw(t, "centres")
		layout = append([]string{"a", "b"}, layout...)
		w := newWorld(t, newNodes(layout...), newShards(3), Settings{Voters: rapid.IntRange(3, 5).Draw(t, "voters")})
		w.settle()
		s, named := criticalInStatus(w)
		for _, centre := range s.DataCentres() {
			var ids []string
			for _, n := range s.Nodes {
				if n.DataCentre == centre {
					ids = append(ids, n.ID)
				}
			}
			if v := s.CanStop(ids...); v.CanStop == slices.Contains(strings.Split(named, ""), centre) {
				t.Fatalf("%s\n%s", v.Text(), s.Text())
			}
		}
	})
}
