package centres

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// The kinds of request.
const (
	kindRead        = "read"
	kindExactSearch = "exact search"
	kindOtherSearch = "other search"
	kindFirstUse    = "first use of a token"
	kindPatch       = "PATCH"
	kindRelease     = "release"
	kindDispense    = "dispense"
	kindPoll        = "mailbox poll"
	kindToken       = "application's token"
	kindOrder       = "order"
	kindNominated   = "nominated release"
	kindCreate      = "create"
	kindRejection   = "rejection"
)

const (
	// warmUp lets every node obtain its leases, and the prescriptions reach their last step.
	warmUp = time.Second
	period = 4500 * time.Millisecond
	// localTime allows for five round trips within a data centre. Computing takes no simulated time.
	localTime = 5 * time.Millisecond
	// leastForMedian is the number of samples from which a median is taken.
	leastForMedian = 25
)

// afterBirths returns a time after every patient's birth.
func afterBirths() time.Time { return time.Date(2026, 11, 20, 12, 0, 0, 0, time.UTC) }

// goal limits one measure of a kind of request, in every data centre.
type goal struct {
	kind    string
	measure measure
	limit   float64
}

// measure reduces the sorted durations in a data centre to one figure.
type measure struct {
	unit string
	of   func(took []time.Duration, roundTrip time.Duration) float64
	// samples returns the number of durations that are needed to judge a limit.
	samples func(limit float64) int
}

func goals() []goal {
	waiting := measure{
		unit: "% wait",
		of: func(took []time.Duration, _ time.Duration) float64 {
			local, _ := slices.BinarySearch(took, localTime+1)
			return 100 * float64(len(took)-local) / float64(len(took))
		},
		// If none of 3/p samples waits, the true share is below p with 95% confidence. Chance cannot break the limit
		// either, because that takes at least four waits.
		samples: func(limit float64) int { return int(math.Ceil(300 / limit)) },
	}
	median := measure{
		unit: "round trips",
		of: func(took []time.Duration, roundTrip time.Duration) float64 {
			return float64(took[len(took)/2]) / float64(roundTrip)
		},
		samples: func(float64) int { return leastForMedian },
	}
	return []goal{
		{kindRead, waiting, 0.5}, {kindExactSearch, waiting, 1}, {kindFirstUse, waiting, 5},
		{kindPatch, median, 1.4}, {kindRelease, median, 1.4}, {kindDispense, median, 1.4}, {kindPoll, median, 1.4},
		{kindToken, median, 1.4},
		{kindOrder, median, 2.7}, {kindNominated, median, 2.7}, {kindCreate, median, 2.7},
		{kindRejection, median, 0.3},
	}
}

// TestGoals checks that, at the national write rate, a read waits for the network only in a conflict, and that a write
// takes one trip for each of its mutations. No request writes what another reads. A round trip is the data centre's longest.
func TestGoals(t *testing.T) {
	testenv.RequireLong(t)
	for _, count := range []int{centres, 2 * centres} {
		clustertest.RunSimulated(t, fmt.Sprint(count, " nodes"), func(t *testing.T) {
			clustertest.Pause(t, time.Until(afterBirths()))
			nodes := startCluster(t, count)
			c := newClients(t, nodes)
			awaitPlacement(t, nodes)
			c.results.from = time.Now().Add(warmUp)
			c.results.until = c.results.from.Add(period)
			var collecting sync.WaitGroup
			for id := range base.ShardID(shards + 1) {
				collecting.Go(func() {
					if !collectGarbage(t, nodes, id, c.results.until) {
						t.Errorf("shard %d has collected no garbage", id)
					}
				})
			}
			c.run(c.results.until)
			collecting.Wait()
			judge(t, c.results.took)
		})
	}
}

// judge checks the goals, and logs a table of the figures with the numbers of samples.
func judge(t *testing.T, took map[series][]time.Duration) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\n\t\tgoal\tdc1\tdc2\tdc3\n")
	for _, g := range goals() {
		fmt.Fprintf(table, "%s\t%s\t%v", g.kind, g.measure.unit, g.limit)
		for centre := range centres {
			sorted := slices.Sorted(slices.Values(took[series{g.kind, centre}]))
			if want := g.measure.samples(g.limit); len(sorted) < want {
				t.Fatalf("%s in dc%d: %d samples, want at least %d", g.kind, centre+1, len(sorted), want)
			}
			got := g.measure.of(sorted, clustertest.LongestRoundTrip(centre))
			fmt.Fprintf(table, "\t%.2f (%d)", got, len(sorted))
			if got > g.limit {
				t.Errorf("%s in dc%d: %.2f %s, want at most %v", g.kind, centre+1, got, g.measure.unit, g.limit)
			}
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush() // a strings.Builder does not fail
	t.Log(text.String())
}
