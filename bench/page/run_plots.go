package page

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"vertebra/bench/outcome"
)

// percentilePlot draws the latencies of each run on an axis that stretches the tail.
func percentilePlot(runs []outcome.Run) plot {
	p := plot{
		title: "Latency by percentile",
		x:     axis{label: "percentile", low: 0, high: 5, ticks: []tick{{0, "0"}, {math.Log10(2), "50 %"}}},
		y:     axis{label: "ms", logarithmic: true},
	}
	for i, text := range []string{"90 %", "99 %", "99.9 %", "99.99 %", "99.999 %"} {
		p.x.ticks = append(p.x.ticks, tick{float64(i + 1), text})
	}
	p.lines = percentileLines(runs, func(o outcome.Operation) string { return o.Name })
	if len(p.lines) > len(colours) { // the lines could not be told apart
		p.lines = percentileLines(runs, func(o outcome.Operation) string { return kindNames(o.Kind) })
	}
	return p
}

// percentileLines returns a line for each run and each name that nameOf gives to its operations.
func percentileLines(runs []outcome.Run, nameOf func(outcome.Operation) string) (lines []line) {
	for i, r := range runs {
		byName := map[string]outcome.Histogram{}
		var order []string
		for _, o := range r.Whole().Operations {
			name := nameOf(o)
			if _, ok := byName[name]; !ok {
				order, byName[name] = append(order, name), outcome.NewHistogram()
			}
			byName[name].Add(o.Latency)
		}
		for _, name := range order {
			l := line{name: name}
			if len(runs) > 1 {
				l.name = fmt.Sprintf("%d. %s", i+1, name)
			}
			for x := 0.0; x <= 5; x += 0.05 {
				if latency := byName[name].Estimate(100 * (1 - math.Pow(10, -x))); latency > 0 {
					l.points = append(l.points, point{x, float64(latency) / 1e6})
				}
			}
			if l.hasValues() {
				lines = append(lines, l)
			}
		}
	}
	return lines
}

// ratePlot is throughput against latency, where a run has steps.
func ratePlot(runs []outcome.Run) plot {
	p := plot{
		title: "Latency against throughput",
		x:     axis{label: "operations per second"},
		y:     axis{label: "ms", logarithmic: true},
	}
	byThroughput := func(a, b outcome.Phase) int { return cmp.Compare(perSecond(a), perSecond(b)) }
	for i, r := range runs {
		if len(r.Phases) < 2 || !differ(r.Phases) {
			continue
		}
		for _, percentile := range []float64{50, 99, 99.9} {
			l := line{name: fmt.Sprintf("%d. %s p%g", i+1, r.Settings.System, percentile), dots: true}
			for _, phase := range slices.SortedFunc(slices.Values(r.Phases), byThroughput) {
				l.points = append(l.points, point{perSecond(phase), float64(phase.Latency().Estimate(percentile)) / 1e6})
			}
			if l.hasValues() {
				p.lines = append(p.lines, l)
			}
		}
	}
	return p
}

// allKinds returns the kinds of operation in the order in which reports show them.
func allKinds() []outcome.Kind {
	return []outcome.Kind{outcome.KindRead, outcome.KindSearch, outcome.KindWrite}
}

// kindNames returns the plural of a kind.
func kindNames(kind outcome.Kind) string {
	if kind == outcome.KindSearch {
		return "searches"
	}
	return string(kind) + "s"
}

// timeline holds the sums of several series for each second.
type timeline struct {
	completed, failed, incorrect []float64
	// p99 is the highest of the series, in milliseconds.
	p99 []float64
}

// timelineOf adds up a run's series of the given kinds.
func timelineOf(r outcome.Run, kinds ...outcome.Kind) (t timeline) {
	for _, s := range r.Timeline.Operations {
		if !slices.Contains(kinds, s.Kind) {
			continue
		}
		for i := range s.Count {
			if i == len(t.completed) {
				t = timeline{append(t.completed, 0), append(t.failed, 0), append(t.incorrect, 0), append(t.p99, 0)}
			}
			t.completed[i] += float64(s.Count[i])
			t.failed[i] += float64(s.Errors[i] - s.IncorrectAt(i))
			t.incorrect[i] += float64(s.IncorrectAt(i))
			t.p99[i] = max(t.p99[i], s.P99[i]/1000) // 0, without a response, is a gap on a logarithmic axis
		}
	}
	return t
}

// lineOverTime returns a line with a point in the middle of each second.
func lineOverTime(name string, values []float64) line {
	l := line{name: name}
	for i, v := range values {
		l.points = append(l.points, point{float64(i) + 0.5, v})
	}
	return l
}

// timelinePlots draws the run second by second, with a line for each kind of operation and the faults shaded.
func timelinePlots(r outcome.Run) []chart {
	var bands []band
	if len(r.Marks) == 0 && len(r.Phases) > 0 && r.Phases[0].Began >= 1 { // the warm-up and any calibration
		bands = append(bands, band{0, r.Phases[0].Began, "warm-up"})
	}
	for _, m := range r.Marks {
		bands = append(bands, band{m.At, m.Until, m.Text})
	}
	seconds := 0 // all plots have one axis of time, so that a fault lines up
	for _, s := range r.Timeline.Operations {
		seconds = max(seconds, len(s.Count))
	}
	for _, s := range r.Timeline.Servers {
		seconds = max(seconds, len(s.CPU))
	}
	overTime := func(title string, height int, y axis) plot {
		return plot{title: title, x: axis{label: "seconds", high: float64(seconds)}, y: y, bands: bands, height: height}
	}
	completed := overTime("Completed per second", 160, axis{})
	failed := overTime("Failures per second", 90, axis{})
	incorrect := overTime("Incorrect responses per second", 90, axis{})
	latency := overTime("Tail latency by second: p99 of the slowest operation, or its maximum at low rates", 200,
		axis{label: "ms", logarithmic: true})
	for _, kind := range allKinds() {
		t, name := timelineOf(r, kind), kindNames(kind)
		if !slices.ContainsFunc(slices.Concat(t.completed, t.failed, t.incorrect), func(n float64) bool { return n > 0 }) {
			continue
		}
		t.completed[len(t.completed)-1] = math.NaN() // the last second is incomplete, and would look like a stall
		completed.lines = append(completed.lines, lineOverTime(name, t.completed))
		failed.lines = append(failed.lines, lineOverTime(name, t.failed))
		incorrect.lines = append(incorrect.lines, lineOverTime(name, t.incorrect))
		latency.lines = append(latency.lines, lineOverTime(name, t.p99))
	}
	cpu := overTime("Server CPU", 110, axis{label: "cores"})
	for _, s := range r.Timeline.Servers {
		if l := lineOverTime(s.Name, s.CPU); l.hasValues() {
			cpu.lines = append(cpu.lines, l)
		}
	}
	return draw(completed, failed, incorrect, latency, cpu)
}
