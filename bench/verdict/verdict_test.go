package verdict

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/bench/outcome"
	"vertebra/lab/testenv"
)

// The distributions, against tables: Wilcoxon's n=10 has P(T<=3) = 5/1024 and P(T<=8) =
// 25/1024; Mann and Whitney's 5 and 5 has P(U<=2) = 4/252.
func TestDistributionsOfRanks(t *testing.T) {
	upTo := func(chance []float64, k int) (sum float64) {
		for _, p := range chance[:k+1] {
			sum += p
		}
		return sum
	}
	for _, c := range []struct {
		name      string
		got, want float64
	}{
		{"signed ranks of 10 up to 3", upTo(signedRanks(10), 3), 5.0 / 1024},
		{"signed ranks of 10 up to 8", upTo(signedRanks(10), 8), 25.0 / 1024},
		{"signed ranks of 10, all", upTo(signedRanks(10), 55), 1},
		{"rank sums of 5 and 5 up to 2", upTo(rankSums(5, 5), 2), 4.0 / 252},
		{"rank sums of 3 and 4 up to 0", upTo(rankSums(3, 4), 0), 1.0 / 35},
		{"rank sums of 7 and 9, all", upTo(rankSums(7, 9), 63), 1},
	} {
		if math.Abs(c.got-c.want) > 1e-12 {
			t.Errorf("%s: %v, want %v", c.name, c.got, c.want)
		}
	}
}

// Intervals achieve their nominal coverage under skewed noise with outliers.
func TestConfidenceIntervalCoverage(t *testing.T) {
	dice := rand.New(rand.NewPCG(1, 2))
	noise := func() float64 {
		e := dice.NormFloat64() * 0.02
		if dice.IntN(10) == 0 {
			e += dice.ExpFloat64() * 0.3
		}
		return e
	}
	const times, truth = 2000, 0.1
	for _, c := range []struct {
		name string
		draw func() Interval
	}{
		{"paired", func() Interval {
			d := make([]float64, 12)
			for i := range d {
				drift := dice.NormFloat64() // common to both
				d[i] = (drift + truth + noise()) - (drift + noise())
			}
			return paired(d, 0.95)
		}},
		{"unpaired", func() Interval {
			a, b := make([]float64, 12), make([]float64, 12)
			for i := range a {
				a[i], b[i] = noise(), truth+noise()
			}
			return unpaired(a, b, 0.95)
		}},
	} {
		held := 0
		for range times {
			if v := c.draw(); v.Low <= truth && truth <= v.High {
				held++
			}
		}
		if share := float64(held) / times; share < 0.935 || share > 0.985 {
			t.Errorf("%s: a 95 %% interval holds the truth in %.1f %%", c.name, share*100)
		}
	}
}

func TestTooFewTurnsTellNothing(t *testing.T) {
	if v := paired([]float64{1, 1, 1, 1}, 0.99); !math.IsInf(v.Low, -1) || !math.IsInf(v.High, 1) || v.Estimate != 1 {
		t.Errorf("four pairs: %+v", v)
	}
	if v := paired([]float64{1, 1, 1, 1, 1, 1, 1, 1}, 0.99); v.Low != 1 || v.High != 1 {
		t.Errorf("eight pairs: %+v", v)
	}
	if v := unpaired(nil, []float64{1}, 0.99); !math.IsInf(v.Low, -1) {
		t.Errorf("nothing: %+v", v)
	}
}

// turns returns a run whose phases have the given CPU costs and latencies.
func turns(cpu []float64, latency []time.Duration) (run outcome.Run) {
	for i := range cpu {
		h := outcome.NewHistogram()
		for range 100 {
			h.Record(latency[i])
		}
		run.Phases = append(run.Phases, outcome.Phase{
			Operations: []outcome.Operation{{Name: "read", Kind: outcome.KindRead, Count: 100, Latency: h}},
			Servers:    []outcome.Process{{CPU: cpu[i] * 60}, {CPU: cpu[i] * 40}},
		})
	}
	return run
}

// machine draws turns of a build that is slower than another by a factor, on a machine
// whose speed drifts by a half and is disturbed in one turn of eight.
func machine(dice *rand.Rand, factor float64) (old, new outcome.Run) {
	const pairs = 12
	var cpu [2][]float64
	var latency [2][]time.Duration
	for range pairs {
		drift := math.Exp(dice.NormFloat64() * 0.2)
		for k, build := range []float64{1, factor} {
			disturbed := 1.0
			if dice.IntN(8) == 0 {
				disturbed += dice.Float64()
			}
			cost := 50 * drift * build * math.Exp(dice.NormFloat64()*0.03) * (1 + (disturbed-1)/5)
			cpu[k] = append(cpu[k], cost)
			latency[k] = append(latency[k], time.Duration(cost*4*disturbed*float64(time.Microsecond)))
		}
	}
	return turns(cpu[0], latency[0]), turns(cpu[1], latency[1])
}

// The same build is "cannot tell" at least nine times of ten, one that is 15 % slower
// "slower", one that is 15 % faster "faster".
func TestPlantedDifferencesAreTold(t *testing.T) {
	dice := rand.New(rand.NewPCG(3, 4))
	for _, c := range []struct {
		factor float64
		want   Verdict
	}{{1, CannotTell}, {1.15, Slower}, {1 / 1.15, Faster}} {
		right, trials := 0, testenv.Size(40, 200)
		for range trials {
			old, new := machine(dice, c.factor)
			if Compare(old, new, DefaultRule(true)).Verdict == c.want {
				right++
			}
		}
		if right < trials*9/10 {
			t.Errorf("a build of %.2f times the cost is %q in %d of %d", c.factor, c.want, right, trials)
		}
	}
}

// Conflicting measures are inconclusive.
func TestMeasuresThatDisagree(t *testing.T) {
	flat := func(v float64) (all []float64) {
		for i := range 10 {
			all = append(all, v*(1+float64(i)/1000))
		}
		return all
	}
	last := func(d time.Duration) (all []time.Duration) {
		for range 10 {
			all = append(all, d)
		}
		return all
	}
	old := turns(flat(50), last(200*time.Microsecond))
	for _, c := range []struct {
		new  outcome.Run
		want Verdict
	}{
		{turns(flat(60), last(100*time.Microsecond)), CannotTell},
		{turns(flat(60), last(200*time.Microsecond)), Slower},
		{turns(flat(50), last(100*time.Microsecond)), Faster},
		{turns(flat(51), last(202*time.Microsecond)), CannotTell}, // 2 % is certain, and does not count
	} {
		got := Compare(old, c.new, DefaultRule(true))
		if got.Verdict != c.want {
			t.Errorf("%+v: want %q", got, c.want)
		}
	}
	var text strings.Builder
	other := turns(flat(60), last(200*time.Microsecond))
	other.Settings.Clients = 5
	if err := Compare(old, other, DefaultRule(true)).WriteText(&text); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"slower (10 turns, compared in pairs; differences below 5 % do not count)", "doubt: the runs differ in clients 0 and 5", "1.200"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("%q is not in\n%s", want, text.String())
		}
	}
}

// Failed requests and different work leave no verdict on speed. Other differing settings produce a warning.
func TestRunsThatCannotBeCompared(t *testing.T) {
	flat := func(cpu float64) outcome.Run {
		return turns(slices.Repeat([]float64{cpu}, 10), slices.Repeat([]time.Duration{time.Duration(cpu) * time.Microsecond}, 10))
	}
	for _, c := range []struct {
		spoil func(new *outcome.Run)
		want  Verdict
		doubt string
	}{
		{func(*outcome.Run) {}, Faster, ""},
		{func(r *outcome.Run) { r.Phases[3].Operations[0].Errors = map[string]int64{"503": 40} }, Fails, "40 operations of the new run"},
		{func(r *outcome.Run) { r.Phases[3].Unsent = 7 }, Fails, "7 operations of the new run"},
		{func(r *outcome.Run) { r.Settings.Workload = "writes" }, NotComparable, "differ in workload"},
		{func(r *outcome.Run) { r.Settings.Client = "grpc" }, NotComparable, "differ in client"},
		{func(r *outcome.Run) { r.Settings.Rate = 500 }, NotComparable, "differ in rate"},
		{func(r *outcome.Run) { r.Settings.Replicas = 5 }, Faster, "replicas 0 and 5"},
		{func(r *outcome.Run) { r.Phases = r.Phases[:9] }, Faster, "10 and 9 turns are not paired"},
		{func(r *outcome.Run) { r.Settings.Links = []outcome.Link{{From: "a", To: "b", Delay: 40}} }, Faster, "links [{a b 1 0 0}] and [{a b 40 0 0}]"},
	} {
		old, new := flat(50), flat(30)
		old.Settings.Links = []outcome.Link{{From: "a", To: "b", Delay: 1}}
		new.Settings.Links = old.Settings.Links
		c.spoil(&new)
		got := Compare(old, new, DefaultRule(true))
		if got.Verdict != c.want || !strings.Contains(strings.Join(got.Warnings, "; "), c.doubt) || (c.doubt == "") != (len(got.Warnings) == 0) {
			t.Errorf("%q, %q, want %q, %q", got.Verdict, got.Warnings, c.want, c.doubt)
		}
	}
}

func TestGate(t *testing.T) {
	limits, err := ReadLimits(strings.NewReader(`[{"workload":"reads","client":"http","server_cpu_us_per_op":55}]`))
	if err != nil {
		t.Fatal(err)
	}
	run := func(cpu float64) outcome.Run {
		r := turns([]float64{cpu, cpu, cpu}, []time.Duration{1000, 1000, 1000})
		r.Settings = outcome.Settings{Workload: "reads", Client: "http"}
		return r
	}
	var exceeded *LimitError
	if err := Gate(run(50), limits); err != nil {
		t.Errorf("under the limit: %v", err)
	}
	if err := Gate(run(56), limits); !errors.As(err, &exceeded) || exceeded.CPU != 56 {
		t.Errorf("over the limit: %v", err)
	}
	refusing := run(50)
	refusing.Phases[0].Operations[0].Errors = map[string]int64{"503": 1}
	if err := Gate(refusing, limits); err == nil {
		t.Error("a run in which operations failed passes")
	}
	if err := Gate(run(0), limits); err == nil || errors.As(err, &exceeded) && exceeded.CPU == 0 {
		t.Errorf("no CPU is told: %v", err)
	}
	if err := Gate(outcome.Run{}, limits); err == nil {
		t.Error("a run that nothing limits passes")
	}
	if _, err := ReadLimits(strings.NewReader(`[{"wall_clock":1}]`)); err == nil {
		t.Error("a limit that there is not is read")
	}
}

func TestOnlyNewFailuresFailABuild(t *testing.T) {
	failing := func(errors map[string]int64) outcome.Run {
		r := turns(slices.Repeat([]float64{50}, 20), slices.Repeat([]time.Duration{time.Millisecond}, 20))
		r.Phases[0].Operations[0].Errors = errors
		return r
	}
	for name, test := range map[string]struct {
		old, new map[string]int64
		want     Verdict
	}{
		"one failure in 2,000":   {nil, map[string]int64{"503": 1}, CannotTell},
		"one incorrect response": {nil, map[string]int64{outcome.StaleRead: 1}, Fails},
		"only the old run fails": {map[string]int64{"503": 40}, nil, CannotTell},
		"both fail alike":        {map[string]int64{"503": 40}, map[string]int64{"503": 50}, CannotTell},
		"the new run fails more": {map[string]int64{"503": 40}, map[string]int64{"503": 400}, Fails},
	} {
		if got := Compare(failing(test.old), failing(test.new), DefaultRule(true)).Verdict; got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
