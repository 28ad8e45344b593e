package page

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"

	"vertebra/bench/outcome"
)

// generatorTable returns the headings and a row for each generator of a merged run, or nil for any other run.
func generatorTable(r outcome.Run) [][]string {
	if len(r.Parts) == 0 {
		return nil
	}
	table := [][]string{
		{"generator", "offered/s", "completed/s", "p50 ms", "p99 ms", "retries", "failed", "cores used", "status"},
	}
	for _, part := range r.Parts {
		name, status := part.Generator.String(), cmp.Or(part.Problem(), "finished")
		if part.Seconds() == 0 {
			table = append(table, []string{name, "-", "-", "-", "-", "-", "-", "-", status})
			continue
		}
		result, cpu := resultOf(part.Run), 0.0
		for _, p := range part.Phases {
			cpu += p.ClientCPU
		}
		table = append(table, []string{
			name, result.Offered, result.Answered, result.P50, result.P99, fmt.Sprint(result.Retries),
			fmt.Sprint(result.Failed), fmt.Sprintf("%.2f of %d", cpu/1e6/part.Seconds(), part.Environment.CPUs), status,
		})
	}
	return table
}

// writeAligned writes a table for a terminal.
func writeAligned(b *strings.Builder, table [][]string) {
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, row := range table {
		fmt.Fprintln(w, strings.Join(row, "\t"))
	}
	_ = w.Flush() // a Builder never fails
}
