package main

import (
	"errors"
	"fmt"
	"time"

	"vertebra/bench/outcome"
	"vertebra/bench/page"
)

// referenceSteps returns the phases of all data centres for each rate of the reference run.
func (r *results) referenceSteps() (steps [][]outcome.Phase) {
	for k, centre := range centres {
		phases := decode[outcome.Run](r, "reference/run-centres-true-"+centre).Phases
		if k == 0 {
			steps = make([][]outcome.Phase, len(phases))
		}
		if len(phases) != len(steps) {
			r.err = errors.Join(r.err, errors.New("the data centres of the reference run differ in their steps"))
			return nil
		}
		for i, p := range phases {
			steps[i] = append(steps[i], p)
		}
	}
	return steps
}

// reference returns the latencies at each rate of the reference run, and draws the reads beside their control.
func (r *results) reference() string {
	capacity := r.capacity("reference/")
	t := newTable("load", "read", "control", "lateness", "patient search", "write", "waited")
	lines := []page.Series{{Name: "read, p50"}, {Name: "read, p99"}, {Name: "control, p50"}, {Name: "control, p99"}}
	for _, phases := range r.referenceSteps() {
		var controls outcome.Phase
		lateness := outcome.NewHistogram()
		percent := 0.0
		for _, p := range phases {
			percent += 100 * p.Rate / max(capacity, 1)
			if p.Control != nil && p.Lateness != nil {
				controls.Operations = append(controls.Operations, *p.Control)
				lateness.Add(*p.Lateness)
			}
		}
		load := fmt.Sprintf("%.0f%%", percent)
		all := total(phases, anyOperation)
		reads := total(phases, isRead).Latency()
		control := controls.Latency()
		r.check("the reference run at "+load, reads.Count(), all.Wrong()+all.Unsent)
		r.check("the control at "+load, control.Count(), controls.Wrong())
		t.row(load, spread(reads), spread(control), spread(lateness), spread(total(phases, isPatientSearch).Latency()),
			spread(total(phases, isWrite).Latency()), waited(phases))
		for i, latency := range []time.Duration{reads.At(50), reads.At(99), control.At(50), control.At(99)} {
			lines[i].X = append(lines[i].X, percent)
			lines[i].Y = append(lines[i].Y, milliseconds(latency))
		}
	}
	r.charts["reference"] = page.LineChart("Reads beside a server that does no work", "load, % of the capacity", "ms", lines)
	return fmt.Sprintf("The capacity is %s requests a second.\n\n%s", page.Figure(capacity), t)
}

// referenceReads compares reads from the reference run's cluster with PostgreSQL's.
func (r *results) referenceReads() string {
	t := newTable("system", "reads/s", "p99 ms")
	report := decode[peerReport](r, "reference/postgres/reads")
	for _, p := range report.Results {
		r.check("reads of "+p.name(), int64(p.PerSecond*report.Seconds), 0)
		t.row(p.name(), p.PerSecond, p.P99/1000)
	}
	return t.String()
}
