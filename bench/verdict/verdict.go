package verdict

import (
	"fmt"
	"io"
	"math"
	"strings"

	"vertebra/bench/outcome"
)

// Verdict is the conclusion about a new build.
type Verdict string

// The verdicts.
const (
	Faster     Verdict = "faster"
	Slower     Verdict = "slower"
	CannotTell Verdict = "cannot tell"
	// Fails means that the new run has failed or incorrect operations that the old one lacks, whatever its speed.
	Fails Verdict = "fails"
	// NotComparable means that the runs did different work.
	NotComparable Verdict = "not comparable"
)

// Rule defines when a difference is significant.
type Rule struct {
	// Confidence is that of each measure's interval.
	Confidence float64
	// MinDifference is the smallest difference that counts, as a share: 0.05 is 5 %.
	MinDifference float64
	// Pairs means that turn i of both runs was measured back to back.
	Pairs bool
}

// DefaultRule returns the default rule. Unpaired runs need a larger difference, because a rank test cannot detect drift
// between them.
func DefaultRule(pairs bool) Rule {
	if pairs {
		return Rule{Confidence: 0.99, MinDifference: 0.05, Pairs: true}
	}
	return Rule{Confidence: 0.99, MinDifference: 0.08}
}

// Measure is one thing that turns are compared by.
type Measure struct {
	Name string
	// Old and New are the medians of the turns, in microseconds; Turns how many there are.
	Old, New           float64
	OldTurns, NewTurns int
	// Ratio is new to old.
	Ratio   Interval
	Verdict Verdict
}

// Comparison is the result of comparing two runs.
type Comparison struct {
	Rule     Rule
	Measures []Measure
	// Verdict is that of the conclusive measures, if they agree.
	Verdict Verdict
	// Warnings lists reasons to distrust the verdict, such as differing settings.
	Warnings []string
}

// maxTurns bounds the cost of computing the exact distributions.
const maxTurns = 60

// Compare compares the turns of two runs.
func Compare(old, new outcome.Run, r Rule) Comparison {
	// Settings in which the two runs differ and should not.
	a, b := old.Settings, new.Settings
	var doubts []string
	for _, s := range []struct {
		what     string
		old, new any
	}{
		{"workload", a.Workload, b.Workload}, {"client", a.Client, b.Client}, {"clients", a.Clients, b.Clients}, {"rate", a.Rate, b.Rate},
		{"people", a.People, b.People}, {"nodes", a.Nodes, b.Nodes}, {"shards", a.Shards, b.Shards}, {"freshness", a.Freshness, b.Freshness},
		{"replicas", a.Replicas, b.Replicas}, {"links", fmt.Sprint(a.Links), fmt.Sprint(b.Links)}, {"faults", a.Faults, b.Faults},
		{"national density", a.NationalDensity, b.NationalDensity}, {"years", a.Years, b.Years},
	} {
		if s.old != s.new {
			doubts = append(doubts, fmt.Sprintf("the runs differ in %s %v and %v", s.what, s.old, s.new))
		}
	}
	// Comparing two sizes of cluster or population is a fair question, so those stay doubts.
	if a.Workload != b.Workload || a.Client != b.Client || a.Rate != b.Rate {
		return Comparison{Rule: r, Verdict: NotComparable, Warnings: doubts}
	}
	c := Comparison{Verdict: CannotTell, Warnings: doubts}
	if r.Pairs && len(old.Phases) != len(new.Phases) {
		r.Pairs, r.MinDifference = false, max(r.MinDifference, DefaultRule(false).MinDifference)
		c.Warnings = append(c.Warnings, fmt.Sprintf("%d and %d turns are not paired", len(old.Phases), len(new.Phases)))
	}
	c.Rule = r
	for _, m := range []struct {
		name string
		of   func(outcome.Phase) float64
	}{{"server CPU per operation", cpu}, {"median latency", medianLatency}} {
		if measure, ok := r.measure(m.name, values(old.Phases, m.of), values(new.Phases, m.of)); ok {
			c.Measures = append(c.Measures, measure)
		}
	}
	seen := map[Verdict]bool{}
	for _, m := range c.Measures {
		seen[m.Verdict] = true
	}
	if seen[Faster] != seen[Slower] {
		c.Verdict = Faster
		if seen[Slower] {
			c.Verdict = Slower
		}
	}
	for _, run := range []struct {
		name   string
		failed int64
	}{{"old", failed(old)}, {"new", failed(new)}} {
		if run.failed > 0 { // errors are fast and would skew the result
			c.Verdict = CannotTell
			c.Warnings = append(c.Warnings, fmt.Sprintf("%d operations of the %s run failed or returned an incorrect response", run.failed, run.name))
		}
	}
	if failsMore(old, new) {
		c.Verdict = Fails
	}
	return c
}

// failsMore reports whether the new run has failures that the old one does not explain. If both fail, as under injected
// faults, the new run may have up to twice the share. No share of incorrect responses is tolerated.
func failsMore(old, new outcome.Run) bool {
	share := func(r outcome.Run) float64 {
		return float64(failed(r)) / float64(max(total(r, outcome.Phase.Successes), 1))
	}
	newlyIncorrect := total(new, outcome.Phase.Incorrect) > 0 && total(old, outcome.Phase.Incorrect) == 0
	return newlyIncorrect || share(new) > 2*share(old)
}

// total adds up a count over the phases of a run.
func total(r outcome.Run, count func(outcome.Phase) int64) (n int64) {
	for _, p := range r.Phases {
		n += count(p)
	}
	return n
}

// failedShare is the tolerated error rate.
const failedShare = 0.001

// failed returns the number of failed and unsent operations, or 0 if it is within failedShare.
func failed(r outcome.Run) (n int64) {
	right := int64(0)
	for _, p := range r.Phases {
		n += p.Unsent + p.Wrong()
		right += p.Successes()
	}
	if float64(n) <= failedShare*float64(right) {
		return 0
	}
	return n
}

// cpu and medianLatency return the two measures of a phase, in microseconds.
func cpu(p outcome.Phase) float64           { return outcome.CPUPerOperation(p) }
func medianLatency(p outcome.Phase) float64 { return float64(p.Latency().At(50)) / 1000 }

func values(phases []outcome.Phase, of func(outcome.Phase) float64) (all []float64) {
	for _, p := range phases[:min(len(phases), maxTurns)] {
		all = append(all, of(p))
	}
	return all
}

// measure compares one measure. It returns false if any turn lacks a value.
func (r Rule) measure(name string, old, new []float64) (Measure, bool) {
	logs := func(values []float64) (all []float64, ok bool) {
		for _, v := range values {
			if v <= 0 {
				return nil, false
			}
			all = append(all, math.Log(v))
		}
		return all, len(all) > 0
	}
	a, ok := logs(old)
	b, also := logs(new)
	if !ok || !also {
		return Measure{}, false
	}
	m := Measure{Name: name, Old: outcome.Median(old), New: outcome.Median(new), OldTurns: len(a), NewTurns: len(b)}
	difference := unpaired(a, b, r.Confidence)
	if r.Pairs {
		pairs := make([]float64, len(a))
		for i := range a {
			pairs[i] = b[i] - a[i]
		}
		difference = paired(pairs, r.Confidence)
	}
	m.Ratio = Interval{math.Exp(difference.Low), math.Exp(difference.Estimate), math.Exp(difference.High)}
	m.Verdict = r.judge(m.Ratio)
	return m, true
}

func (r Rule) judge(ratio Interval) Verdict {
	switch {
	case ratio.Low > 1 && ratio.Estimate >= 1+r.MinDifference:
		return Slower
	case ratio.High < 1 && ratio.Estimate <= 1/(1+r.MinDifference):
		return Faster
	}
	return CannotTell
}

// WriteText writes the comparison as a table and a sentence.
func (c Comparison) WriteText(w io.Writer) error {
	if c.Verdict == NotComparable {
		_, err := fmt.Fprintf(w, "%s: %s\n", c.Verdict, strings.Join(c.Warnings, "; "))
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%-24s %10s %10s %8s  %-22s %s\n", "", "old", "new", "new/old", fmt.Sprintf("%g %% interval", c.Rule.Confidence*100), "")
	for _, m := range c.Measures {
		fmt.Fprintf(&b, "%-24s %7.1f µs %7.1f µs %8.3f  %-22s %s\n", m.Name, m.Old, m.New, m.Ratio.Estimate,
			fmt.Sprintf("%.3f to %.3f", m.Ratio.Low, m.Ratio.High), m.Verdict)
	}
	for _, doubt := range c.Warnings {
		fmt.Fprintf(&b, "doubt: %s\n", doubt)
	}
	how := "each turn with each"
	if c.Rule.Pairs {
		how = "in pairs"
	}
	turns := 0
	for _, m := range c.Measures {
		turns = min(m.OldTurns, m.NewTurns)
	}
	fmt.Fprintf(&b, "%s (%d turns, compared %s; differences below %g %% do not count)\n", c.Verdict, turns, how, c.Rule.MinDifference*100)
	_, err := io.WriteString(w, b.String())
	return err
}
