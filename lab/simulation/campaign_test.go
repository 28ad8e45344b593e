package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"vertebra/cluster/shard"
)

var (
	campaign   = flag.Duration("campaign", 0, "for how much real time TestCampaign begins new runs")
	days       = flag.Float64("days", 0, "a campaign ends when so many days are simulated")
	processes  = flag.Int("processes", runtime.GOMAXPROCS(0), "how many runs a campaign has at a time")
	failFast   = flag.Bool("first", false, "a campaign ends with the first run that fails")
	nodeCount  = flag.Int("nodes", 0, "a campaign takes only seeds whose clusters have so many nodes")
	shardCount = flag.Int("shards", 0, "a campaign takes only seeds whose clusters begin with so many shards")
	election   = flag.Duration("election", 0, "a campaign takes only seeds whose clusters begin with this election timeout: 1s or 2s")
	rest       = flag.Int("rest", 0, "a campaign takes only seeds whose clients rest 2, 4 or 6 times as long as usual")
	leasesOnly = flag.Bool("leases", false, "a campaign takes only seeds whose clusters have read leases")
	distant    = flag.Bool("distant", false, "a campaign takes only seeds whose clusters are in distant data centres")
	noReverts  = flag.Bool("no-reverts", false, "a campaign takes only seeds in which no machine is reverted or cloned")
	known      = flag.Bool("known", true, "a campaign begins with the saved plans and the fixed seeds")
	fixedOnly  = flag.Bool("fixed", false, "a campaign runs the saved plans and the fixed seeds, and no new seeds")
	recording  = flag.Bool("record", false, "a campaign adds each new seed that fails to the fixed seeds")
	patience   = flag.Duration("patience", 15*time.Minute, "how much real time a run of a campaign may take")
)

// runInSubprocess runs a plan in a separate process, so that a panic or deadlock becomes an ordinary finding. It leaves the
// run's files in folder, and also returns the CPU time used.
func runInSubprocess(t *testing.T, p plan, folder string) (r result, cpu time.Duration) {
	_ = os.Remove(filepath.Join(folder, resultName)) // left by an earlier run
	writeJSON(t, filepath.Join(folder, planName), p)
	run := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFaults$", "-test.timeout="+patience.String(),
		"-plan", filepath.Join(folder, planName), "-out", folder)
	run.Env = append(os.Environ(), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", "TMPDIR="+t.TempDir()) // a bubble runs one event at a time anyway
	output, err := run.CombinedOutput()
	if run.ProcessState == nil {
		t.Fatal(err)
	}
	if _, missing := os.Stat(filepath.Join(folder, resultName)); missing == nil {
		r = readJSON[result](t, filepath.Join(folder, resultName))
	}
	cpu = run.ProcessState.UserTime() + run.ProcessState.SystemTime()
	r.Starved = len(r.Findings) == 0 && isStarved(string(output), cpu, *patience)
	if err != nil && len(r.Findings) == 0 && !r.Starved {
		text := string(output)
		first, _, _ := strings.Cut(text[max(strings.Index(text, "panic: "), strings.Index(text, "fatal error: "), 0):], "\n")
		r.Findings = append(r.Findings, finding{"crashed", fmt.Sprintf("%v: %s", err, first)})
		if err := os.WriteFile(filepath.Join(folder, "output"), output, 0o600); err != nil {
			t.Error(err)
		}
	}
	return r, cpu
}

// matchesFilters reports whether a plan passes the campaign's filter flags.
func matchesFilters(p plan) bool {
	s := p.Shape
	if *distant && (s.Centres == 1 || s.Distance == 0) {
		return false
	}
	if *noReverts && slices.ContainsFunc(p.Faults, isRevert) {
		return false
	}
	return cmp.Or(*nodeCount, s.Nodes) == s.Nodes && cmp.Or(*shardCount, s.Shards) == s.Shards && cmp.Or(*rest, s.Rest) == s.Rest &&
		cmp.Or(*election, s.ElectionTimeout) == s.ElectionTimeout && (s.ReadLeases || !*leasesOnly)
}

// forNewSeed returns the options with which a campaign draws a new seed. One in four has an audit archive, another has
// pauses, and a third has reverts and clones.
func (o planOptions) forNewSeed(seed uint64) planOptions {
	o.audit = o.audit || seed%4 == 0
	o.pauses = o.pauses || seed%4 == 1
	o.reverts = o.reverts || seed%4 == 2
	return o
}

// totals accumulates a campaign's results.
type totals struct {
	runs, failed, starved   int
	simulated, cpu          time.Duration
	faults, checked, points map[string]int
}

func (all *totals) add(r result, cpu time.Duration) {
	all.runs, all.failed = all.runs+1, all.failed+min(len(r.Findings), 1)
	if r.Starved {
		all.starved++
	}
	all.simulated, all.cpu = all.simulated+r.Simulated, all.cpu+cpu
	for kind, count := range r.Faults {
		all.faults[kind] += count
	}
	for name, count := range r.Points {
		all.points[name] += count
	}
	for name, count := range r.Checked {
		all.checked[name] += count
	}
}

// text formats the totals. took is the elapsed real time.
func (all *totals) text(took time.Duration) string {
	list := func(counts map[string]int) string {
		sum, parts := 0, []string{}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			sum, parts = sum+counts[name], append(parts, fmt.Sprint(name, " ", counts[name]))
		}
		return fmt.Sprintf("%d of %d kinds: %s", sum, len(counts), strings.Join(parts, ", "))
	}
	return fmt.Sprintf("runs       %d, of which %d failed\nsimulated  %.2f days (%v) in %v with %d processes: %.0f to 1; CPU %v: %.0f to 1\n"+
		"faults     %s\nchecked    %s\npoints     %s\n",
		all.runs, all.failed, all.simulated.Hours()/24, all.simulated.Round(time.Second), took.Round(time.Second), *processes,
		all.simulated.Seconds()/took.Seconds(), all.cpu.Round(time.Second), all.simulated.Seconds()/all.cpu.Seconds(),
		list(all.faults), list(all.checked), list(all.points))
}

// A campaign runs the saved plans and the fixed seeds, and then one new seed after another. It prints each run that
// fails, and the totals.
func TestCampaign(t *testing.T) {
	if *campaign == 0 && !*fixedOnly {
		t.Skip("set -campaign to a duration, or -fixed")
	}
	if !locksAreWaits {
		t.Fatal("a campaign needs -tags simulation -ldflags=-checklinkname=0: without them disks take no time")
	}
	if !shard.Asserts {
		t.Fatal("a campaign needs the linker's flag -X vertebra/cluster/shard.assertions=on")
	}
	var fixed []namedPlan
	if *known {
		fixed = fixedPlans(t)
	}
	options := optionsFromFlags(cmp.Or(*lasting, campaignRunLength), *storms)
	folder := *out
	if folder == "" {
		var err error
		if folder, err = os.MkdirTemp("", "vertebra-simulation-"); err != nil {
			t.Fatal(err)
		}
		defer os.Remove(folder) // succeeds only if no failed run is in it
	}
	for seed := uint64(1); !matchesFilters(drawPlan(seed, 0, *storms)); seed++ {
		if seed == 100_000 {
			t.Fatal("no seed gives a cluster of that shape")
		}
	}
	var mu sync.Mutex
	all, began := totals{faults: map[string]int{}, checked: map[string]int{}, points: map[string]int{}}, time.Now()
	seed, reported := cmp.Or(*firstSeed, uint64(began.Unix())*1000), began
	fmt.Printf("%d saved plans and fixed seeds\n", len(fixed))
	if !*fixedOnly {
		fmt.Printf("then new seeds from %d on\n", seed)
	}
	next := func() (p plan, name string) {
		mu.Lock()
		defer mu.Unlock()
		if len(fixed) > 0 {
			first := fixed[0]
			fixed = fixed[1:]
			return first.plan, first.name
		}
		if *fixedOnly || time.Since(began) > *campaign || *days > 0 && all.simulated.Hours() >= *days*24 || *failFast && all.failed > 0 {
			return p, ""
		}
		for ; p.Seed == 0 || !matchesFilters(p); seed++ {
			p = options.forNewSeed(seed).draw(seed)
		}
		return p, fmt.Sprint(newSeedPrefix, p.Seed)
	}
	var running sync.WaitGroup
	for range *processes {
		running.Go(func() {
			for p, name := next(); name != ""; p, name = next() {
				r, cpu := runInSubprocess(t, p, filepath.Join(folder, name))
				mu.Lock()
				all.add(r, cpu)
				if r.Starved {
					fmt.Printf("STARVED: %s had only %v of CPU in %v\n", name, cpu.Round(time.Second), *patience)
				}
				if len(r.Findings) > 0 {
					fmt.Printf("FOUND in %s, after %v of CPU: %.300s\n", filepath.Join(folder, name), all.cpu.Round(time.Second), r.Findings[0])
					if *recording && strings.HasPrefix(name, newSeedPrefix) {
						recordSeed(t, seedsFile, p.Seed, options.forNewSeed(p.Seed))
					}
				} else if err := os.RemoveAll(filepath.Join(folder, name)); err != nil {
					t.Error(err)
				}
				if testing.Verbose() {
					fmt.Printf("%s: %+v, %d faults: %v in %v\n", name, p.Shape, len(p.Faults), r.Simulated.Round(time.Second), cpu.Round(time.Second/10))
				}
				if time.Since(reported) > 5*time.Minute {
					reported = time.Now()
					fmt.Printf("%d runs, %d failed, %.2f days\n", all.runs, all.failed, all.simulated.Hours()/24)
				}
				mu.Unlock()
			}
		})
	}
	running.Wait()
	fmt.Print(all.text(time.Since(began)))
	if all.failed > 0 {
		t.Errorf("%d runs failed", all.failed)
	}
	if all.starved > 0 {
		t.Errorf("%d runs were starved of CPU time, which says nothing about the code: repeat the campaign on idle cores", all.starved)
	}
}
