package page

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"time"

	"vertebra/bench/outcome"
)

//go:embed page.html
var pageText string

// Write writes a page of one or more runs.
func Write(w io.Writer, runs []outcome.Run) error {
	page, err := template.New("page").Parse(pageText)
	if err != nil {
		return fmt.Errorf("page: %w", err)
	}
	shown := struct {
		Title string
		Plots []template.HTML
		Runs  []shownRun
	}{Title: "vertebra bench", Plots: draw(percentilePlot(runs), ratePlot(runs))}
	for i, r := range runs {
		shown.Runs = append(shown.Runs, show(i, r))
	}
	return page.Execute(w, shown)
}

// shownRun is the template data for a run.
type shownRun struct {
	Title, Started    string
	Result            result
	Facts             [][2]string
	Findings, Reasons []string
	Waits             string
	// The first row of each table holds its headings.
	Centres, Generators, Operations, DataCentres, Phases, Servers [][]string

	Plots   []template.HTML
	Command []string
}

func show(i int, r outcome.Run) shownRun {
	s := shownRun{Title: fmt.Sprintf("%d. %s", i+1, describe(r)), Started: r.Environment.Started.Format(time.RFC3339), Findings: r.Findings, Result: resultOf(r),
		Operations: operationTable(r, false), Command: r.Settings.Command, Generators: generatorTable(r)}
	s.Centres, s.Waits = centreTable(r), waitsText(r)
	if several(r) {
		s.DataCentres = operationTable(r, true)
	}
	s.Facts = [][2]string{
		{"version", r.Environment.Program()}, {"cores of the generator's machine", fmt.Sprint(r.Environment.CPUs)},
		{"seed", fmt.Sprint(r.Settings.Seed)},
		{"shards", ifKnown("%d", r.Settings.Shards)}, {"replicas", ifKnown("%d", r.Settings.Replicas)},
		{"warm-up, measured", fmt.Sprintf("%g s, %g s", r.Settings.WarmUp, r.Settings.Measure)},
	}
	s.Facts = append(s.Facts, causeFacts(r)...)
	for _, l := range r.Settings.Links {
		s.Facts = append(s.Facts, [2]string{"link " + l.From + " to " + l.To, fmt.Sprintf("%g ms, jitter %g ms, loss %g %%", l.Delay, l.Jitter, l.Loss*100)})
	}
	s.Phases, s.Servers, s.Reasons, s.Plots = phaseTable(r), serverTable(r), failureReasons(r), timelinePlots(r)
	return s
}

// operationTable returns the headings and a row for each operation and, if apart is set, data centre.
func operationTable(r outcome.Run, apart bool) [][]string {
	table := [][]string{{"operation", "in", "count", "per second", "p50", "p90", "p99", "p99.9", "max", "p99 age",
		"stale", "retries", "failed"}}
	for _, o := range rows(r.Phases, apart) {
		table = append(table, []string{o.Operation, o.DataCentre, fmt.Sprint(o.Count), number(roughly(o.PerSecond)),
			o.P50, o.P90, o.P99, o.P999, o.Max, o.Age, o.Stale, fmt.Sprint(o.Retries), fmt.Sprint(o.Wrong)})
	}
	return withoutEmptyColumns(table)
}

// several reports whether clients stand in more than one data centre.
func several(r outcome.Run) bool {
	seen := map[string]bool{}
	for _, p := range r.Phases {
		for _, o := range p.Operations {
			seen[o.DataCentre] = true
		}
	}
	return len(seen) > 1
}

// serverTable returns the headings and each measured server's usage over all phases.
func serverTable(r outcome.Run) [][]string {
	table := [][]string{{"process", "in", "cores", "syncs", "MB written", "MB resident"}}
	var order []string
	sums := map[string]outcome.Process{}
	for _, p := range r.Phases {
		for _, s := range p.Servers {
			sum, ok := sums[s.Name]
			if !ok {
				order = append(order, s.Name)
			}
			sums[s.Name] = outcome.Process{DataCentre: s.DataCentre, CPU: sum.CPU + s.CPU, Fsyncs: sum.Fsyncs + s.Fsyncs, Written: sum.Written + s.Written,
				Memory: max(sum.Memory, s.Memory)}
		}
	}
	for _, name := range order {
		if s := sums[name]; s.CPU > 0 || s.Memory > 0 {
			table = append(table, []string{name, s.DataCentre, ifKnown("%.2f", s.CPU/1e6/max(r.Seconds(), 1e-9)),
				ifKnown("%d", int(s.Fsyncs)), ifKnown("%.1f", float64(s.Written)/1e6), ifKnown("%.0f", float64(s.Memory)/1e6)})
		}
	}
	return withoutEmptyColumns(table)
}

// percentilePlot draws one line per operation and run, on an axis that stretches the tail.
func percentilePlot(runs []outcome.Run) plot {
	p := plot{title: "Latency by percentile", y: axis{label: "ms", logarithmic: true}, x: axis{label: "percentile", low: 0, high: 5}}
	for nines, text := range []string{"0", "90 %", "99 %", "99.9 %", "99.99 %", "99.999 %"} {
		p.x.ticks = append(p.x.ticks, tick{float64(nines), text})
	}
	p.x.ticks = append(p.x.ticks, tick{math.Log10(2), "50 %"})
	for i, r := range runs {
		byName := map[string]outcome.Histogram{}
		var order []string
		for _, phase := range r.Phases {
			for _, o := range phase.Operations {
				if _, ok := byName[o.Name]; !ok {
					order, byName[o.Name] = append(order, o.Name), outcome.NewHistogram()
				}
				byName[o.Name].Add(o.Latency)
			}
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
				p.lines = append(p.lines, l)
			}
		}
	}
	return p
}

// ratePlot is throughput against latency, where a run has steps.
func ratePlot(runs []outcome.Run) plot {
	p := plot{title: "Latency against throughput", x: axis{label: "operations per second"}, y: axis{label: "ms", logarithmic: true}}
	for i, r := range runs {
		if len(r.Phases) < 2 || !differ(r.Phases) {
			continue
		}
		for _, percentile := range []float64{50, 99, 99.9} {
			l := line{name: fmt.Sprintf("%d. %s p%g", i+1, r.Settings.System, percentile), dots: true}
			for _, phase := range slices.SortedFunc(slices.Values(r.Phases), func(a, b outcome.Phase) int { return cmp.Compare(perSecond(a), perSecond(b)) }) {
				l.points = append(l.points, point{perSecond(phase), float64(phase.Latency().Estimate(percentile)) / 1e6})
			}
			if l.hasValues() {
				p.lines = append(p.lines, l)
			}
		}
	}
	return p
}

// timelinePlots are the run second by second, with a line for each kind of operation and the faults shaded.
func timelinePlots(r outcome.Run) []template.HTML {
	var bands []band
	if len(r.Marks) == 0 && len(r.Phases) > 0 && r.Phases[0].Began >= 1 { // the warm-up and any calibration
		bands = append(bands, band{0, r.Phases[0].Began, "warm-up"})
	}
	for _, m := range r.Marks {
		bands = append(bands, band{m.At, m.Until, m.Text})
	}
	responded, wrong := plot{title: "Completed per second", x: axis{label: "seconds"}, bands: bands, height: 160}, plot{title: "Failures per second", x: axis{label: "seconds"}, bands: bands, height: 90}
	latency := plot{title: "Tail latency by second: p99 of the slowest operation, or its maximum at low rates", x: axis{label: "seconds"}, y: axis{label: "ms", logarithmic: true}, bands: bands, height: 200}
	for _, kind := range []outcome.Kind{outcome.KindRead, outcome.KindSearch, outcome.KindWrite} {
		name := map[outcome.Kind]string{outcome.KindRead: "reads", outcome.KindSearch: "searches", outcome.KindWrite: "writes"}[kind]
		count, errors, p99 := line{name: name}, line{name: name}, line{name: name}
		for _, s := range r.Timeline.Operations {
			for i := 0; s.Kind == kind && i < len(s.Count); i++ {
				if i == len(count.points) {
					second := point{x: float64(i) + 0.5}
					count.points, errors.points, p99.points = append(count.points, second), append(errors.points, second), append(p99.points, second)
				}
				count.points[i].y += float64(s.Count[i])
				errors.points[i].y += float64(s.Errors[i])
				p99.points[i].y = max(p99.points[i].y, s.P99[i]/1000) // 0, without a response, is a gap on a logarithmic axis
			}
		}
		if count.hasValues() || errors.hasValues() {
			count.points[len(count.points)-1].y = math.NaN() // the last second is incomplete, and would look like a stall
			responded.lines, wrong.lines, latency.lines = append(responded.lines, count), append(wrong.lines, errors), append(latency.lines, p99)
		}
	}
	cpu := plot{title: "Server CPU", x: axis{label: "seconds"}, y: axis{label: "cores"}, bands: bands, height: 110}
	for _, s := range r.Timeline.Servers {
		l := line{name: s.Name}
		for i, cores := range s.CPU {
			l.points = append(l.points, point{float64(i) + 0.5, cores})
		}
		if l.hasValues() {
			cpu.lines = append(cpu.lines, l)
		}
	}
	return draw(responded, latency, wrong, cpu)
}
