package main

import (
	"maps"
	"slices"
	"time"

	"vertebra/bench/harness"
	"vertebra/bench/outcome"
	"vertebra/bench/page"
)

// requestName describes a workload or a shape of search to a reader.
func requestName(name string) string {
	switch name {
	case "reads":
		return "read by NHS number"
	case "trace-exact":
		return "search by name, gender and birth date"
	case "trace-year":
		return "search by family name and year of birth"
	case "trace-typo":
		return "fuzzy search with a typing error"
	case "trace-wildcard":
		return "search for `Sm*t*` and a year of birth"
	}
	return name
}

// total sums the operations that keep selects over several phases.
func total(phases []outcome.Phase, keep func(outcome.Operation) bool) (sum outcome.Phase) {
	for _, p := range phases {
		sum.Seconds, sum.Unsent = sum.Seconds+p.Seconds, sum.Unsent+p.Unsent
		for _, o := range p.Operations {
			if keep(o) {
				sum.Operations = append(sum.Operations, o)
			}
		}
	}
	return sum
}

func anyOperation(outcome.Operation) bool { return true }

// latencyOf returns the latencies of one kind of operation over several phases.
func latencyOf(phases []outcome.Phase, kind outcome.Kind) outcome.Histogram {
	return total(phases, func(o outcome.Operation) bool { return o.Kind == kind }).Latency()
}

func throughput(p outcome.Phase) float64 { return float64(p.Successes()) / max(p.Seconds, 1e-9) }

func (r *results) growth() string {
	t := newTable("people", "request", "requests/s", "p50 ms", "p99 ms", "CPU µs", "failed")
	for _, g := range decode[[]harness.GrowthResult](r, "growth") {
		latency := g.Phase.Latency()
		t.row(float64(g.People), requestName(g.Mix), throughput(g.Phase), latency.At(50), p99Of(latency),
			outcome.CPUPerOperation(g.Phase), g.Phase.Wrong())
	}
	return t.String()
}

func (r *results) footprint() string {
	t := newTable("people", "people loaded/s", "resident memory, MiB", "disk with the raft log, MiB")
	all := decode[[]harness.GrowthResult](r, "growth")
	for i, g := range all {
		if i+1 < len(all) && all[i+1].People == g.People {
			continue // the cache is fullest after the last workload
		}
		var memory int64
		for _, s := range g.Phase.Servers {
			memory += s.Memory
		}
		t.row(float64(g.People), g.LoadRate, float64(memory)/(1<<20), float64(g.DiskBytes)/(1<<20))
	}
	return t.String()
}

func (r *results) services() string {
	return r.workloads("compare-and-set", "records", "prescriptions", "events", "care")
}

// workloads lists each operation of the runs of the given workloads.
func (r *results) workloads(workloads ...string) string {
	t := newTable("workload", "operation", "operations/s", "p50 ms", "p99 ms", "failed")
	for _, workload := range workloads {
		phases, names := decode[outcome.Run](r, "run-"+workload).Phases, map[string]bool{}
		for _, p := range phases {
			for _, o := range p.Operations {
				names[o.Name] = true
			}
		}
		for _, name := range slices.Sorted(maps.Keys(names)) {
			sum := total(phases, func(o outcome.Operation) bool { return o.Name == name })
			t.row(workload, name, throughput(sum), sum.Latency().At(50), p99Of(sum.Latency()), sum.Wrong())
		}
	}
	return t.String()
}

func (r *results) spine() string {
	t := newTable("offered/s", "responses/s", "read p50 ms", "read p99 ms", "write p50 ms", "write p99 ms", "CPU µs", "failed")
	row := func(offered any, phases ...outcome.Phase) []outcome.Histogram {
		all := total(phases, anyOperation)
		reads, writes := latencyOf(phases, outcome.KindRead), latencyOf(phases, outcome.KindWrite)
		t.row(offered, throughput(all), reads.At(50), p99Of(reads), writes.At(50), p99Of(writes),
			outcome.CPUPerOperation(phases...), all.Wrong()+all.Unsent)
		return []outcome.Histogram{reads, writes}
	}
	series := []page.Series{{Name: "reads, p50"}, {Name: "reads, p99"}, {Name: "writes, p50"}, {Name: "writes, p99"}}
	for _, p := range decode[outcome.Run](r, "run-spine-steps").Phases {
		plot := func(s *page.Series, d time.Duration) { s.X, s.Y = append(s.X, p.Rate), append(s.Y, milliseconds(d)) }
		for i, latency := range row(p.Rate, p) {
			plot(&series[2*i], latency.At(50))
			if latency.Count() >= minTailRequests {
				plot(&series[2*i+1], latency.At(99))
			}
		}
	}
	row("closed loop", decode[outcome.Run](r, "run-spine-capacity").Phases...)
	r.charts["latency-and-load"] = page.LineChart("Latency of the national mix on three nodes", "requests offered per second", "ms", series)
	return t.String()
}
