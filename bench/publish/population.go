package main

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strconv"
	"strings"
	"time"

	"vertebra/bench/outcome"
)

// population returns the tables of the stages of bench/population that have run.
func (r *results) population() string {
	tables := r.populationSteps()
	if r.has("run-large-reads-1.json") {
		tables += "\n" + r.populationRequests()
	}
	if r.has("run-soak.json") {
		tables += "\n" + r.workloads("soak")
	}
	return tables
}

// populationSteps lists the figures that the stages of bench/population have recorded.
func (r *results) populationSteps() string {
	t := newTable("measurement", "value")
	for _, stage := range []string{"import", "soak", "memory", "backup", "copy", "restart", "load"} {
		if stage != "import" && !r.has("population-"+stage+".tsv") {
			continue
		}
		for line := range strings.Lines(r.text("population-" + stage + ".tsv")) {
			name, text, _ := strings.Cut(strings.TrimSpace(line), "\t")
			value, err := strconv.ParseFloat(text, 64)
			r.err = errors.Join(r.err, err)
			if value < 100 && value == math.Trunc(value) {
				t.row(name, int(value)) // a count, or whole seconds
			} else {
				t.row(name, value)
			}
		}
	}
	return t.String()
}

// populationRequests compares the requests to the small node with those to the large one and the loaded one.
func (r *results) populationRequests() string {
	t := newTable("request", "node", "requests/s", "p50 ms", "p99 ms", "CPU µs", "CPU / small", "failed")
	cpu := func(p outcome.Phase) float64 { return outcome.CPUPerOperation(p) }
	for _, workload := range []string{"reads", "trace-exact", "trace-year", "trace-typo"} {
		nodes := []string{"small", "large"}
		for _, node := range []string{"loaded", "rested"} {
			if r.has("run-" + node + "-" + workload + "-1.json") {
				nodes = append(nodes, node)
			}
		}
		baseline := max(median(r.turnsOf("small", workload), cpu), 1e-9)
		for _, node := range nodes {
			turns := r.turnsOf(node, workload)
			all := total(turns, anyOperation)
			p50 := median(turns, func(p outcome.Phase) time.Duration { return p.Latency().At(50) })
			t.row(requestName(workload), node, median(turns, throughput), p50, p99Of(all.Latency()),
				median(turns, cpu), median(turns, cpu)/baseline, all.Wrong())
		}
	}
	return t.String()
}

// has reports whether there is a result file. The stages of bench/population take long, and may be run selectively.
func (r *results) has(name string) bool {
	_, err := fs.Stat(r.folder, name)
	return err == nil
}

func (r *results) turnsOf(node, workload string) (turns []outcome.Phase) {
	for turn := 1; r.has(fmt.Sprintf("run-%s-%s-%d.json", node, workload, turn)); turn++ {
		turns = append(turns, decode[outcome.Run](r, fmt.Sprintf("run-%s-%s-%d", node, workload, turn)).Phases...)
	}
	return turns
}
