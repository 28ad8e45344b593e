package placement

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/lab/property"
)

// roundTrips holds round trips in milliseconds, by the names of two data centres in order.
type roundTrips map[string]float64

// unequalTrips has one-way delays of 10, 20 and 35 ms. With equal writers a write costs 53, 83 and 97 ms.
func unequalTrips() roundTrips { return roundTrips{"ab": 20, "ac": 40, "bc": 70} }

// localities returns the reports of the nodes that are up. The first of them has received all the writes.
func localities(nodes []Node, trips roundTrips, writes map[string]float64) map[string]*Locality {
	reports := map[string]*Locality{}
	for _, from := range nodes {
		if from.Down {
			continue
		}
		report := &Locality{RoundTrips: map[string]time.Duration{}}
		if len(reports) == 0 {
			report.Writes = writes
		}
		for _, to := range nodes {
			ends := linkEnds(from.DataCentre, to.DataCentre)
			if ms, known := trips[ends[0]+ends[1]]; known && !to.Down {
				report.RoundTrips[to.DataCentre] = time.Duration(ms * float64(time.Millisecond))
			}
		}
		reports[from.ID] = report
	}
	return reports
}

// measure gives the planner new measurements, and lets it finish.
func (w *world) measure(trips roundTrips, writes map[string]float64) {
	w.settings.Geography = NewGeography(w.nodes, localities(w.nodes, trips, writes))
	w.settle()
}

// leadingCentres returns the sorted names of the data centres that lead data shards.
func (w *world) leadingCentres() (names string) {
	centres := map[string]bool{}
	for _, n := range w.nodes {
		leadsData := func(l Leader) bool { return l.Shard != 0 && l.Node == n.ID }
		if slices.ContainsFunc(w.placement.Leaders, leadsData) {
			centres[n.DataCentre] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(centres)) {
		names += name
	}
	return names
}

func TestLeadersGoWhereWritesAreFastest(t *testing.T) {
	type writes = map[string]float64
	for _, c := range []struct {
		name   string
		trips  roundTrips
		writes writes
		// fromSpread and fromA are the data centres that lead afterwards, if at first all did or only a did.
		fromSpread, fromA string
	}{
		{"idle", unequalTrips(), nil, "a", "a"},
		{"equal writers", unequalTrips(), writes{"a": 1e4, "b": 1e4, "c": 1e4}, "a", "a"},
		{"a few writes in c", unequalTrips(), writes{"c": 20}, "a", "a"},
		{"writers in c, which costs 17% more than a", unequalTrips(), writes{"c": 1e6}, "ac", "a"},
		{"writers in c, which is 12% cheaper than a", roundTrips{"ab": 40, "ac": 40, "bc": 70}, writes{"c": 1e6}, "ac", "ac"},
		{"writers in b, which costs 17% more than a", unequalTrips(), writes{"b": 1e6}, "ab", "a"},
		{"the others cost 27% more", roundTrips{"ab": 40, "ac": 40, "bc": 58}, nil, "abc", "a"},
		{"the others cost 32% more", roundTrips{"ab": 40, "ac": 40, "bc": 61.3}, nil, "a", "a"},
		{"the others cost 14% more", roundTrips{"ab": 40, "ac": 40, "bc": 49.3}, nil, "abc", "abc"},
		{"b is in the middle", roundTrips{"ab": 20, "ac": 70, "bc": 40}, nil, "b", "b"},
		{"equal distances", roundTrips{"ab": 40, "ac": 40, "bc": 40}, nil, "abc", "abc"},
		{"equal distances and writers in b", roundTrips{"ab": 40, "ac": 40, "bc": 40}, writes{"b": 1e4}, "b", "b"},
		{"one machine", roundTrips{"ab": 0.05, "ac": 0.1, "bc": 4}, writes{"a": 1e4}, "abc", "abc"},
		{"a few milliseconds", roundTrips{"ab": 3, "ac": 3, "bc": 6}, nil, "abc", "abc"},
		{"nothing measured", nil, nil, "abc", "abc"},
		{"one distance is missing", roundTrips{"ab": 20, "bc": 70}, nil, "abc", "a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, newNodes("a", "b", "c"), newShards(8), Settings{})
			w.measure(c.trips, c.writes)
			if got := w.leadingCentres(); got != c.fromSpread {
				t.Errorf("spread leaders went to %s, want %s", got, c.fromSpread)
			}
			w.measure(unequalTrips(), nil)
			w.measure(c.trips, c.writes)
			if got := w.leadingCentres(); got != c.fromA {
				t.Errorf("leaders in a went to %s, want %s", got, c.fromA)
			}
		})
	}
}

// A data shard waits for its farthest replica, even a learner. The control group waits only for a majority.
func TestCostCountsTheReplicasThatAWriteAwaits(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c", "r"), newShards(4), Settings{ReadingCentres: []string{"r"}})
	w.measure(roundTrips{"ab": 10, "ac": 40, "bc": 40, "ar": 120, "br": 120, "cr": 40}, map[string]float64{"a": 1e6})
	if got, control := w.leadingCentres(), w.placement.Leader(0); got != "c" || control != "n01" {
		t.Errorf("data shards are led from %s, and the control group by %s", got, control)
	}
}

// During a flood, the data centres' shares of the writes drift.
func TestDriftingWritersMoveNoLeader(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(4), Settings{})
	w.measure(unequalTrips(), map[string]float64{"a": 1e6})
	before := slices.Clone(w.placement.Leaders)
	for _, busiest := range []string{"b", "c", "a"} {
		writes := map[string]float64{"a": 1e4, "b": 1e4, "c": 1e4}
		writes[busiest] *= 2
		w.measure(unequalTrips(), writes)
		if !slices.Equal(w.placement.Leaders, before) {
			t.Fatalf("with half of the writes in %s, the leaders are %v, want %v", busiest, w.placement.Leaders, before)
		}
	}
}

func TestCostOmitsDeclinedLeases(t *testing.T) {
	trips := roundTrips{"ab": 10, "ac": 40, "bc": 40, "ar": 120, "br": 120, "cr": 40}
	for _, c := range []struct {
		declining []string
		writes    map[string]float64
		want      string
	}{
		{nil, map[string]float64{"a": 1e6}, "c"},
		{[]string{"n04"}, map[string]float64{"a": 1e6}, "a"},
		// Most writers are in c, but a majority is far from there.
		{[]string{"n01", "n02", "n03", "n04"}, map[string]float64{"a": 2e5, "b": 2e5, "c": 5e5}, "ab"},
	} {
		w := newWorld(t, newNodes("a", "b", "c", "r"), newShards(4), Settings{ReadingCentres: []string{"r"}})
		w.measure(trips, map[string]float64{"a": 1e6})
		reports := localities(w.nodes, trips, c.writes)
		for _, id := range c.declining {
			reports[id].DeclinesLeases = true
		}
		w.settings.Geography = NewGeography(w.nodes, reports)
		w.settle()
		if got := w.leadingCentres(); got != c.want {
			t.Errorf("with %v declining, data shards are led from %s, want %s", c.declining, got, c.want)
		}
	}
}

func TestOperatorsOverrideTheCost(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(5), Settings{PinnedLeaders: map[ShardID]string{2: "n03"}})
	w.measure(unequalTrips(), nil)
	if got := leads(w.placement); got["n01"] != 5 || w.placement.Leader(2) != "n03" {
		t.Errorf("with shard 2 pinned to n03: %v", w.placement.Leaders)
	}
	w.set("n01", func(n *Node) { n.State = Draining })
	w.measure(unequalTrips(), nil)
	if got := w.leadingCentres(); got != "bc" {
		t.Errorf("while a drains, %s lead", got)
	}
	w.set("n01", func(n *Node) { n.State = Active })
	w.measure(unequalTrips(), nil)
	reports := localities(w.nodes, unequalTrips(), nil)
	reports["n02"].Spread = true
	w.settings.Geography = NewGeography(w.nodes, reports)
	w.settle()
	evenBy(t, "leaders", leads(w.placement), w.nodes)
}

func TestAnOutageMovesOnlyTheLeadersThatItMust(t *testing.T) {
	w := newWorld(t, newNodes("a", "b", "c"), newShards(6), Settings{})
	expect := func(when string, trips roundTrips, want string) {
		t.Helper()
		w.measure(trips, nil)
		if got := w.leadingCentres(); got != want {
			t.Errorf("%s: %s lead, want %s", when, got, want)
		}
	}
	setDown := func(id string, down bool) { w.set(id, func(n *Node) { *n, _ = n.WithLiveness(down, w.now) }) }
	expect("at first", unequalTrips(), "a")
	setDown("n02", true)
	expect("b is down", unequalTrips(), "a")
	setDown("n02", false)
	expect("b is not measured yet", roundTrips{"ac": 40}, "a")
	setDown("n01", true)
	expect("a is down", unequalTrips(), "bc")
	setDown("n01", false)
	expect("a is not measured yet", roundTrips{"bc": 70}, "bc")
	expect("a is measured", unequalTrips(), "a")
	setDown("n02", true)
	w.now = w.now.Add(defaultGrace)
	expect("b is lost for good", unequalTrips(), "ac")
}

// The node that misses a poll may be the one that has counted the writes.
func TestAMissingReportMovesNoLeader(t *testing.T) {
	trips, writes := roundTrips{"ab": 40, "ac": 40, "bc": 40}, map[string]float64{"a": 1e4}
	w := newWorld(t, newNodes("a", "b", "c"), newShards(6), Settings{})
	w.measure(trips, writes)
	reports := localities(w.nodes, trips, writes)
	delete(reports, "n01")
	w.settings.Geography = NewGeography(w.nodes, reports)
	w.settle()
	if got := w.leadingCentres(); got != "a" {
		t.Errorf("%s lead", got)
	}
}

// drawWorld draws a cluster with up to four nodes in each of three data centres.
func drawWorld(t *rapid.T) *world {
	var centres []string
	for _, centre := range []string{"a", "b", "c"} {
		centres = append(centres, slices.Repeat([]string{centre}, rapid.IntRange(1, 4).Draw(t, "nodes"))...)
	}
	return newWorld(t, newNodes(centres...), newShards(rapid.IntRange(1, 24).Draw(t, "shards")), Settings{})
}

func drawTrips(t *rapid.T, least, most float64) roundTrips {
	trip := rapid.Float64Range(least, most)
	return roundTrips{"ab": trip.Draw(t, "ab"), "ac": trip.Draw(t, "ac"), "bc": trip.Draw(t, "bc")}
}

func drawWrites(t *rapid.T) map[string]float64 {
	count := rapid.Float64Range(0, 1e5)
	return map[string]float64{"a": count.Draw(t, "a"), "b": count.Draw(t, "b"), "c": count.Draw(t, "c")}
}

func TestNodesOfTheCheapestCentreShareItsLeaders(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := drawWorld(t)
		w.measure(unequalTrips(), nil)
		if got := w.leadingCentres(); got != "a" {
			t.Fatalf("%s lead", got)
		}
		inA := slices.DeleteFunc(slices.Clone(w.nodes), func(n Node) bool { return n.DataCentre != "a" })
		evenBy(t, "leaders", leads(w.placement), inA)
	})
}

func TestEveryLeaderCostsNearlyTheLeast(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w, trips, writes := drawWorld(t), drawTrips(t, 6, 200), drawWrites(t)
		w.settings.Origins = map[ShardID]map[string]float64{1: drawWrites(t)}
		w.measure(trips, writes)
		costs := map[string]float64{}
		for to := range writes {
			var sum, count, farthest float64
			for from, n := range writes {
				trip := trips[min(from, to)+max(from, to)]
				sum += (n + assumedWrites) * trip
				count += n + assumedWrites
				farthest = max(farthest, trip)
			}
			costs[to] = sum/count + farthest
		}
		least := min(costs["a"], costs["b"], costs["c"])
		for _, centre := range w.leadingCentres() {
			if cost := costs[string(centre)]; cost > max(1.3*least, least+10)+0.001 {
				t.Fatalf("%c leads, with the costs %v", centre, costs)
			}
		}
		if len(w.placement.Leaders) != len(w.placement.Shards) || w.moves > 0 {
			t.Fatalf("%d moves, and the leaders %v", w.moves, w.placement.Leaders)
		}
	})
}

// Round trips that differ only by load leave the decision as it is without measurements.
func TestShortRoundTripsChangeNothing(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := drawWorld(t)
		w.settings.Origins = map[ShardID]map[string]float64{1: drawWrites(t)}
		want := Plan(w.placement, w.nodes, w.settings, w.now).Placement.Leaders
		reports := localities(w.nodes, drawTrips(t, 0, 5), drawWrites(t))
		for _, n := range w.nodes {
			reports[n.ID].RoundTrips[n.DataCentre] = time.Second
		}
		w.settings.Geography = NewGeography(w.nodes, reports)
		if got := Plan(w.placement, w.nodes, w.settings, w.now).Placement.Leaders; !slices.Equal(got, want) {
			t.Fatalf("the leaders are %v, want %v", got, want)
		}
	})
}

// Noise may tip a voter over a margin once, but leaders do not keep moving.
func TestNoisyRoundTripsDoNotMoveLeadersBackAndForth(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w, writes := drawWorld(t), drawWrites(t)
		trips := [2]roundTrips{drawTrips(t, 0, 100), {}}
		for _, ends := range []string{"ab", "ac", "bc"} {
			trips[1][ends] = trips[0][ends] * rapid.Float64Range(0.95, 1.05).Draw(t, fmt.Sprint("noise ", ends))
		}
		for round := range 8 {
			before := w.placement.Leaders
			w.measure(trips[round%2], writes)
			if round >= 6 && !slices.Equal(before, w.placement.Leaders) {
				t.Fatalf("round %d: %v became %v", round, before, w.placement.Leaders)
			}
		}
	})
}
