package main

import (
	"fmt"

	"vertebra/bench/outcome"
	"vertebra/bench/page"
)

// five returns the latencies of the main operations of the five core services, in each data centre.
func (r *results) five() string {
	runs := map[string][]outcome.Phase{}
	rates := map[string]float64{}
	for _, centre := range centres {
		for _, name := range []string{"reads", "writes", "delay"} {
			run := decode[outcome.Run](r, "five/services/"+name+"-"+centre)
			runs[centre] = append(runs[centre], run.Phases...)
			rates[name] += run.Settings.Rate
		}
	}
	t := newTable("service", "operation", centres[0], centres[1], centres[2])
	for _, row := range []struct{ service, title, operation string }{
		{"demographics", "read a Patient", "patient-read"},
		{"", "PATCH one", "patient-update"},
		{"pointers", "search a patient's", "pointer-search"},
		{"", "create one", "pointer-create"},
		{"summaries", "read one of 50 kB", "summary-get"},
		{"", "upload one", "summary-upload"},
		{"prescriptions", "track one", "prescription-track"},
		{"", "order one", "prescription-order"},
		{"", "a nominated release", "prescription-nominated"},
		{"events", "list a mailbox with a token", "mailbox-list"},
		{"", "the same with a signature", "mailbox-look"},
		{"", "download and acknowledge an event", "event-collect"},
		{"", "the delay of an event", "event-delay"},
	} {
		cells := []any{row.service, row.title}
		for _, centre := range centres {
			own := total(runs[centre], func(o outcome.Operation) bool { return o.Name == row.operation })
			latency := own.Latency()
			r.check(row.operation+" in "+centre, latency.Count(), own.Wrong()+own.Unsent)
			cells = append(cells, spread(latency))
		}
		t.row(cells...)
	}
	const format = "The three data centres together send %s reads a second, or %s writes.\n\n%s"
	return fmt.Sprintf(format, page.Figure(rates["reads"]), page.Figure(rates["writes"]), t)
}
