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
	}{Title: "vertebra bench"}
	shown.Plots = append(shown.Plots, percentilePlot(runs))
	if p, ok := ratePlot(runs); ok {
		shown.Plots = append(shown.Plots, p)
	}
	for i, r := range runs {
		shown.Runs = append(shown.Runs, show(i, r))
	}
	return page.Execute(w, shown)
}

// shownRun is the template data for a run.
type shownRun struct {
	Title, Started string
	Result         result
	Facts          [][2]string
	Findings       []string
	Centres        [][]string
	Waits          string
	Generators     [][]string
	Rows           []row
	DataCentres    []row
	Phases         [][7]string
	Servers        [][6]string
	Plots          []template.HTML
	Command        []string
}

func show(i int, r outcome.Run) shownRun {
	s := shownRun{Title: fmt.Sprintf("%d. %s", i+1, describe(r)), Started: r.Environment.Started.Format(time.RFC3339), Findings: r.Findings, Result: resultOf(r),
		Rows: rows(r.Phases, false), Command: r.Settings.Command, Generators: generatorTable(r)}
	s.Centres, s.Waits = centreTable(r), waitsText(r)
	if several(r) {
		s.DataCentres = rows(r.Phases, true)
	}
	s.Facts = [][2]string{
		{"version", r.Environment.Program()}, {"cores of the generator's machine", fmt.Sprint(r.Environment.CPUs)},
		{"seed", fmt.Sprint(r.Settings.Seed)}, {"shards, replicas", fmt.Sprintf("%d, %d", r.Settings.Shards, r.Settings.Replicas)},
		{"warm-up, measured", fmt.Sprintf("%g s, %g s", r.Settings.WarmUp, r.Settings.Measure)},
		{"server CPU", costText(r.Phases)},
	}
	s.Facts = append(s.Facts, causeFacts(r)...)
	for _, l := range r.Settings.Links {
		s.Facts = append(s.Facts, [2]string{"link " + l.From + " to " + l.To, fmt.Sprintf("%g ms, jitter %g ms, loss %g %%", l.Delay, l.Jitter, l.Loss*100)})
	}
	for _, p := range r.Phases {
		all := p.Latency()
		s.Phases = append(s.Phases, [7]string{p.Name, offered(p), fmt.Sprintf("%.0f", perSecond(p)), percentile(all, 50), percentile(all, 99),
			fmt.Sprintf("%.1f", outcome.CPUPerOperation(p)), fmt.Sprint(p.Unsent)})
	}
	s.Servers = serverRows(r)
	s.Plots = timelinePlots(r)
	return s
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

// serverRows returns each server's usage over all phases.
func serverRows(r outcome.Run) (all [][6]string) {
	seconds := 0.0
	var order []string
	sums := map[string]outcome.Process{}
	for _, p := range r.Phases {
		seconds += p.Seconds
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
		s := sums[name]
		all = append(all, [6]string{name, s.DataCentre, fmt.Sprintf("%.2f", s.CPU/1e6/max(seconds, 1e-9)), number(float64(s.Fsyncs)),
			fmt.Sprintf("%.1f", float64(s.Written)/1e6), fmt.Sprintf("%.0f", float64(s.Memory)/1e6)})
	}
	return all
}

// percentilePlot draws one line per operation and run, on an axis that stretches the tail.
func percentilePlot(runs []outcome.Run) template.HTML {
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
			p.lines = append(p.lines, l)
		}
	}
	return p.svg()
}

// ratePlot is throughput against latency, where a run has steps.
func ratePlot(runs []outcome.Run) (template.HTML, bool) {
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
			p.lines = append(p.lines, l)
		}
	}
	return p.svg(), len(p.lines) > 0
}

// timelinePlots are the run second by second, with a line for each kind of operation and the faults shaded.
func timelinePlots(r outcome.Run) (plots []template.HTML) {
	var bands []band
	if len(r.Marks) == 0 && len(r.Phases) > 0 && r.Phases[0].Began >= 1 { // the warm-up and any calibration
		bands = append(bands, band{0, r.Phases[0].Began, "not measured"})
	}
	for _, m := range r.Marks {
		bands = append(bands, band{m.At, m.Until, m.Text})
	}
	responded, wrong := plot{title: "Completed per second", x: axis{label: "seconds"}, bands: bands, height: 160}, plot{title: "Failures per second", x: axis{label: "seconds"}, bands: bands, height: 90}
	latency := plot{title: "Tail latency by second: p99 of the slowest operation, or its maximum at low rates", x: axis{label: "seconds"}, y: axis{label: "ms", logarithmic: true}, bands: bands, height: 200}
	failed := false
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
				failed = failed || s.Errors[i] > 0
			}
		}
		if count.points != nil {
			responded.lines, wrong.lines, latency.lines = append(responded.lines, count), append(wrong.lines, errors), append(latency.lines, p99)
		}
	}
	plots = []template.HTML{responded.svg(), latency.svg()}
	if failed {
		plots = append(plots, wrong.svg())
	}
	cpu := (plot{title: "Server CPU", x: axis{label: "seconds"}, y: axis{label: "cores"}, bands: bands, height: 110})
	if len(r.Timeline.Servers) > 0 {
		for _, s := range r.Timeline.Servers {
			l := line{name: s.Name}
			for i, cores := range s.CPU {
				l.points = append(l.points, point{float64(i) + 0.5, cores})
			}
			cpu.lines = append(cpu.lines, l)
		}
		plots = append(plots, cpu.svg())
	}
	return plots
}
