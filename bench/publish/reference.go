package main

import "vertebra/bench/outcome"

// reference returns the latencies of the reference run, and their controls.
func (r *results) reference() string {
	rows := [][]any{
		{"read"}, {"patient search"}, {"write"}, {"control"}, {"lateness"},
		{"requests served/s"}, {"reads and searches that waited for another data centre"},
	}
	for _, centre := range centres {
		run := decode[outcome.Run](r, "reference/run-centres-auto-"+centre)
		what := "the reference run in " + centre
		var control outcome.Phase
		lateness := outcome.NewHistogram()
		for _, p := range run.Phases {
			if p.Control != nil && p.Lateness != nil {
				control.Operations = append(control.Operations, *p.Control)
				lateness.Add(*p.Lateness)
			}
		}
		all := total(run.Phases, anyOperation)
		r.check(what, all.Successes(), all.Wrong())
		cells := r.latenciesByKind(what, run)
		cells = append(cells, r.latency("the control in "+centre, control), spread(lateness), throughput(all), waited(run))
		for i, cell := range cells {
			rows[i] = append(rows[i], cell)
		}
	}
	t := newTable("p50 / p99, ms", centres[0], centres[1], centres[2])
	for _, row := range rows {
		t.row(row...)
	}
	return t.String()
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
