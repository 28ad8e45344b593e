package harness

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"vertebra/bench/outcome"
)

// DensityResult holds the measurements of one population.
type DensityResult struct {
	Name         string  `json:"name"`
	People       int     `json:"people"`
	PerBirthDate float64 `json:"per_birth_date"`
	// Load and Checked are the times from the start of the load to its end and to the last duplicate check. CPU is the
	// server's CPU time until that check, including the reads.
	Load    time.Duration `json:"load_ns"`
	Checked time.Duration `json:"checked_ns"`
	CPU     time.Duration `json:"cpu_ns"`
	// Flagged counts the planted duplicates for which both records were flagged.
	Planted int `json:"planted"`
	Flagged int `json:"flagged"`
	// ReadRate is the rate of the four periods of reads that follow.
	ReadRate     float64       `json:"read_rate_per_s"`
	Quiet        outcome.Phase `json:"reads_quiet"`
	DuringLoad   outcome.Phase `json:"reads_during_load"`
	DuringChecks outcome.Phase `json:"reads_during_checks"`
	DuringBurst  outcome.Phase `json:"reads_during_burst"`
	// Searches has a phase for each turn, named after the kind of search.
	Searches []outcome.Phase `json:"searches"`
	// Burst holds the expensive searches, which the node may reject to protect the reads.
	Burst outcome.Phase `json:"burst"`
}

// DensityResults holds the results of all populations. The first is the control.
type DensityResults []DensityResult

func failures(phases ...outcome.Phase) (n int64) {
	for _, p := range phases {
		n += p.Wrong() + p.Unsent
	}
	return n
}

// Err returns an error if a duplicate was missed, or a request other than a search of the burst failed.
func (all DensityResults) Err() (err error) {
	for _, r := range all {
		if r.Flagged < r.Planted {
			err = errors.Join(err, fmt.Errorf("%s: only %d of %d duplicates were flagged", r.Name, r.Flagged, r.Planted))
		}
		kinds := map[string]int64{}
		for _, p := range append([]outcome.Phase{r.Quiet, r.DuringLoad, r.DuringChecks, r.DuringBurst}, r.Searches...) {
			kinds["not sent"] += p.Unsent
			for _, o := range p.Operations {
				for kind, n := range o.Errors {
					kinds[kind] += n
				}
			}
		}
		for _, kind := range slices.Sorted(maps.Keys(kinds)) {
			if kinds[kind] > 0 {
				err = errors.Join(err, fmt.Errorf("%s: %d requests failed: %s", r.Name, kinds[kind], kind))
			}
		}
	}
	return err
}

// densityFigure is a cell of the report. Its value is NaN if it was not measured, or rests on too few requests.
type densityFigure struct {
	title    string
	value    float64
	decimals int
	// If compared is set, the report also divides the value by the control's.
	compared bool
}

func (r DensityResult) figures() (all []densityFigure) {
	count := func(title string, n int64) { all = append(all, densityFigure{title: title, value: float64(n)}) }
	measured := func(title string, value float64, compared bool) {
		if value == 0 || math.IsInf(value, 0) {
			value = math.NaN()
		}
		all = append(all, densityFigure{title, value, 1, compared})
	}
	p99 := func(p outcome.Phase) float64 { return p.Latency().Estimate(99).Seconds() * 1000 }
	reads := func(when string, p outcome.Phase) {
		measured("read p99 "+when+", ms", p99(p), false)
		measured("read p99 "+when+" / quiet", p99(p)/p99(r.Quiet), false)
		count("failed reads "+when, failures(p))
	}
	count("people", int64(r.People))
	measured("people per birth date", r.PerBirthDate, false)
	measured("load, s", r.Load.Seconds(), true)
	measured("load and duplicate checks, s", r.Checked.Seconds(), true)
	measured("load and duplicate checks, CPU s", r.CPU.Seconds(), true)
	count("duplicates planted", int64(r.Planted))
	count("duplicates flagged", int64(r.Flagged))
	for _, search := range densitySearches() {
		measured(search.title+", CPU µs", r.medianCPU(search.title), true)
	}
	count("failed searches", failures(r.Searches...))
	count("reads offered/s", int64(r.ReadRate))
	measured("quiet read p99, ms", p99(r.Quiet), false)
	reads("during the load", r.DuringLoad)
	reads("during the checks", r.DuringChecks)
	reads("during the burst", r.DuringBurst)
	count("searches served in the burst", r.Burst.Successes())
	count("searches rejected or failed in the burst", r.Burst.Wrong())
	return all
}

// medianCPU returns the median over the turns of a search's CPU time in microseconds, or 0 if there are none.
func (r DensityResult) medianCPU(search string) float64 {
	var costs []float64
	for _, p := range r.Searches {
		if p.Name == search {
			costs = append(costs, outcome.CPUPerOperation(p))
		}
	}
	return outcome.Median(costs)
}

// WriteMarkdown writes a table with a column for each population. There must be at least one.
func (all DensityResults) WriteMarkdown(w io.Writer) error {
	cell := func(value float64, decimals int) string {
		if math.IsNaN(value) {
			return " - |"
		}
		return fmt.Sprintf(" %.*f |", decimals, value)
	}
	control, head := all[0].figures(), "| measurement | "+all[0].Name+" |"
	var rows []string
	for _, f := range control {
		rows = append(rows, "| "+f.title+" |"+cell(f.value, f.decimals))
	}
	for _, r := range all[1:] {
		head += fmt.Sprintf(" %s | %[1]s / %s |", r.Name, all[0].Name)
		for i, f := range r.figures() {
			ratio := " |"
			if f.compared {
				ratio = cell(f.value/control[i].value, 2)
			}
			rows[i] += cell(f.value, f.decimals) + ratio
		}
	}
	_, err := fmt.Fprintf(w, "%s\n%s|\n%s\n", head, strings.Repeat("|---", 2*len(all)), strings.Join(rows, "\n"))
	return err
}
