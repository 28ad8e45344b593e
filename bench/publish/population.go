package main

import (
	"fmt"
	"io/fs"
	"strings"

	"vertebra/bench/outcome"
)

// population compares requests to a large node with those to a small one.
func (r *results) population() string {
	t := newTable("request", "people", "requests/s", "p50 / p99, ms", "CPU, µs")
	for _, request := range []struct{ workload, title string }{
		{"reads", "read"}, {"trace-exact", "exact search"},
		{"trace-year", "family name and year of birth"}, {"trace-typo", "fuzzy search"},
	} {
		for _, node := range []string{"small", "large"} {
			// The pattern is valid, and leaves out turn 0, which warms the caches.
			turns, _ := fs.Glob(r.folder, fmt.Sprintf("population/run-%s-%s-[1-9]*.json", node, request.workload))
			var phases []outcome.Phase
			var people int
			for _, turn := range turns {
				run := decode[outcome.Run](r, strings.TrimSuffix(turn, ".json"))
				phases = append(phases, run.Phases...)
				people = run.Settings.People
			}
			all := total(phases, anyOperation)
			r.check(request.title+" on the "+node+" node", all.Successes(), all.Wrong())
			t.row(request.title, float64(people), throughput(all), spread(all.Latency()), outcome.CPUPerOperation(phases...))
		}
	}
	return t.String()
}
