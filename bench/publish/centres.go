package main

import (
	"fmt"
	"strings"

	"vertebra/bench/outcome"
	"vertebra/bench/page"
)

// setUp is what bench/centres records about building its cluster.
type setUp struct {
	People, StateBytes, RestoreSeconds, CopySeconds float64
}

// spread returns the cell for the p50 and the p99 of a histogram.
func spread(h outcome.Histogram) string {
	if h.Count() < minTailRequests {
		return page.Figure(milliseconds(h.At(50))) + " / " + tooFew
	}
	return percentiles(milliseconds(h.At(50)), milliseconds(h.At(99)))
}

// waited returns the cell for the share of reads and searches that waited for another data centre.
func waited(phases []outcome.Phase) string {
	waits, _ := outcome.Run{Phases: phases}.Waits()
	if share := waits.Share(); share != nil {
		return fmt.Sprintf("%.1f%%", 100**share)
	}
	return "not counted"
}

// costs compares the lived-in population with a new one that gets the same requests.
func (r *results) costs() string {
	rows := [][]any{
		{"capacity, requests/s"}, {"requests served/s in the open loop"}, {"failed requests"}, {"read p50 / p99, ms"},
		{"CPU for each request, µs"}, {"disk for each person, kB"}, {"restore, s"}, {"copy to two new nodes, s"},
	}
	for _, folder := range []string{"lived-in/", "new/"} {
		var phases []outcome.Phase
		served := 0.0
		for _, centre := range centres {
			own := decode[outcome.Run](r, folder+"run-centres-true-"+centre).Phases
			phases = append(phases, own...)
			served += throughput(total(own, anyOperation))
		}
		all := total(phases, anyOperation)
		reads := total(phases, isRead).Latency()
		r.check("the reads in "+folder, reads.Count(), 0) // failures have a row
		built := decode[setUp](r, folder+"set-up")
		for i, value := range []any{
			r.capacity(folder), served, all.Wrong() + all.Unsent, spread(reads), outcome.CPUPerOperation(phases...),
			built.StateBytes / built.People / 1000, built.RestoreSeconds, built.CopySeconds,
		} {
			rows[i] = append(rows[i], value)
		}
	}
	t := newTable("measurement", "lived-in", "new")
	for _, row := range rows {
		t.row(row...)
	}
	return t.String()
}

// capacity returns the requests a second of the closed loop that precedes a reference run.
func (r *results) capacity(folder string) float64 {
	return throughput(total(decode[outcome.Run](r, folder+"run-centres-capacity").Phases, anyOperation))
}

// total sums the operations that keep selects over several phases.
func total(phases []outcome.Phase, keep func(outcome.Operation) bool) (sum outcome.Phase) {
	for _, p := range phases {
		sum.Seconds += p.Seconds
		sum.Unsent += p.Unsent
		for _, o := range p.Operations {
			if keep(o) {
				sum.Operations = append(sum.Operations, o)
			}
		}
	}
	return sum
}

func throughput(p outcome.Phase) float64 { return float64(p.Successes()) / max(p.Seconds, 1e-9) }

func anyOperation(outcome.Operation) bool { return true }

func isRead(o outcome.Operation) bool { return o.Kind == outcome.KindRead }

func isWrite(o outcome.Operation) bool { return o.Kind == outcome.KindWrite }

// isPatientSearch excludes the searches within one patient's records, which are as fast as reads.
func isPatientSearch(o outcome.Operation) bool { return strings.HasPrefix(o.Name, "trace-") }
