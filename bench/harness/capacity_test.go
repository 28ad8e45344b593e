package harness

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/bench"
	"vertebra/bench/outcome"
)

func TestCompareNodesKeepsTheShardsOfEachNode(t *testing.T) {
	for _, test := range []struct {
		large, shards int
		want          [2]Layout
	}{
		{12, 6, [2]Layout{{4, 3, 6}, {1, 12, 24}}},
		{5, 6, [2]Layout{{2, 3, 6}, {1, 5, 10}}},
		{12, 256, [2]Layout{{4, 3, 64}, {1, 12, 256}}},
	} {
		if got := CompareNodes(3, test.large, test.shards, 256, "true").Sides; got != test.want {
			t.Errorf("%d nodes and %d shards: got %v, want %v", test.large, test.shards, got, test.want)
		}
	}
}

func TestBothSidesHaveTheSameClientsAndPeopleForEachNode(t *testing.T) {
	c := CompareNodes(3, 12, 6, 256, "false")
	for i, want := range []bench.LoadSettings{{People: 125, Clients: 15}, {People: 500, Clients: 60}} {
		p := c.clusterPlan(Plan{Load: bench.LoadSettings{People: 500, Clients: 50}}, c.Sides[i])
		if p.Load.People != want.People || p.Load.Clients != want.Clients {
			t.Errorf("%v: %d people and %d clients, want %d and %d", c.Sides[i], p.Load.People, p.Load.Clients, want.People, want.Clients)
		}
		if p.Lab.Nodes != c.Sides[i].Nodes || p.Lab.Shards != c.Sides[i].Shards || p.Lab.ReadLeases != "false" {
			t.Errorf("%v: the cluster is %+v", c.Sides[i], p.Lab)
		}
	}
}

// unequalSides returns six nodes that serve 16,000 requests a second, and five that serve 5,000.
func unequalSides() (Capacity, []sideStage) {
	plan := Plan{Measure: 125 * time.Millisecond, OnProgress: func(string) {}}
	layouts := CompareNodes(3, 5, 6, 256, "true").Sides
	stages := []sideStage{{pausingStage(plan, time.Hour), 0, layouts[0]}, {pausingStage(plan, time.Hour), 1, layouts[1]}}
	stages[1].clients = stages[1].clients[:5]
	return Capacity{Plan: plan, Turns: 3, Share: 0.5}, stages
}

func TestALoneBaselineGetsTheRateOfTheOtherSide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stages := unequalSides()
		var m MixTurns
		for _, side := range []int{1, 0} {
			if err := c.alternate(t.Context(), stages[side:side+1], &m); err != nil {
				t.Fatal(err)
			}
		}
		for side, want := range []float64{3000, 2500} {
			if turns := m.Turns[side]; len(turns) != 3 || turns[2].Rate != want {
				t.Errorf("side %d has the turns %+v, want three at %v", side, turns, want)
			}
		}
	})
}

func TestSidesAlternateAtAShareOfTheLowerCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, stages := unequalSides()
		var m MixTurns
		err := c.alternate(t.Context(), stages, &m)
		turns := m.Turns
		if err != nil || len(turns[0]) != 3 || len(turns[1]) != 3 {
			t.Fatalf("%d and %d turns, error %v", len(turns[0]), len(turns[1]), err)
		}
		var baselineFirst []bool
		for k := range 3 {
			if turns[0][k].Rate != 3000 || turns[1][k].Rate != 2500 {
				t.Errorf("turn %d offers %v and %v, want 3000 and 2500", k+1, turns[0][k].Rate, turns[1][k].Rate)
			}
			baselineFirst = append(baselineFirst, turns[0][k].Began < turns[1][k].Began)
		}
		if !slices.Equal(baselineFirst, []bool{true, false, true}) {
			t.Errorf("the baseline goes first: %v", baselineFirst)
		}
	})
}

func TestWriteCapacitySubtractsIdleCPU(t *testing.T) {
	// Each turn has 1,000 operations in two seconds, so 0.1 idle cores are 200 µs for each.
	turns := func(cpuPerOperation ...float64) (all []outcome.Phase) {
		for _, cpu := range cpuPerOperation {
			all = append(all, outcome.Phase{
				Seconds: 2, Rate: 500, Operations: []outcome.Operation{{Count: 1000}},
				Servers: []outcome.Process{{CPU: cpu * 500}, {CPU: cpu * 500}},
			})
		}
		return all
	}
	reads := MixTurns{Name: "reads", Turns: [2][]outcome.Phase{turns(300, 400, 310), turns(750, 1200, 765)}}
	reads.Turns[0][1].Unsent, reads.Turns[1][2].Operations[0].Errors = 2, map[string]int64{"timeout": 1}
	var got strings.Builder
	err := WriteCapacity(&got, []CapacityResult{{
		Comparison: CompareNodes(3, 12, 6, 256, "true"), IdleCores: [2]float64{0.1, 0.3}, IdleMemory: [2]int64{960 << 20, 1200 << 20},
		Mixes: []MixTurns{reads, {Name: "free", Turns: [2][]outcome.Phase{turns(150, 150, 150), turns(700, 700, 700)}}},
	}})
	const sides = "| 12 nodes, 24 shards | 4 × (3 nodes, 6 shards) | true "
	for _, want := range []string{
		"| reads " + sides + "| 500 | 3 | 165 | 110 | 1.50 | 1.50 to 3.00 |\n",
		"| free " + sides + "| 500 | 0 | 100 | -50 | - | - |\n",
		"\n" + sides + "| 0.0250 | 0.0083 | 3.00 | 100 | 80 |\n",
	} {
		if err != nil || !strings.Contains(got.String(), want) {
			t.Errorf("error %v; the output lacks %q:\n%s", err, want, &got)
		}
	}
}

func TestIdleCostOfANodeAndOfAShard(t *testing.T) {
	shards := CompareShards(3, 6, 96, "true")
	for _, test := range []struct {
		comparison Comparison
		cores      [2]float64
		ending     string
	}{
		{shards, [2]float64{0.108, 0.378}, "0.0300 cores per node, plus 0.0030 per shard with all its replicas.\n"},
		{shards, [2]float64{0.2, 0.1}, "too noisy to divide between nodes and shards.\n"},
		{CompareShards(3, 6, 6, "true"), [2]float64{0.1, 0.2}, "|\n"},
		{CompareNodes(3, 4, 6, 256, "true"), [2]float64{0.1, 0.2}, "|\n"},
	} {
		var got strings.Builder
		err := WriteCapacity(&got, []CapacityResult{{Comparison: test.comparison, IdleCores: test.cores}})
		if err != nil || !strings.HasPrefix(got.String(), "| cluster") || !strings.HasSuffix(got.String(), test.ending) {
			t.Errorf("error %v; want only idle costs, ending in %q:\n%s", err, test.ending, &got)
		}
	}
}
