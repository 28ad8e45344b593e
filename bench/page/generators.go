package page

import (
	"cmp"
	"fmt"

	"vertebra/bench/outcome"
)

// generatorTable returns the headings and a row for each generator of a merged run, or nil for any other run.
func generatorTable(r outcome.Run) [][]string {
	if len(r.Parts) == 0 {
		return nil
	}
	table := [][]string{{"generator", "offered/s", "completed/s", "p50 ms", "p99 ms", "retries", "failed", "incorrect",
		"unsent", "cores used", "status"}}
	for _, part := range r.Parts {
		name, status := part.Generator.String(), cmp.Or(part.Problem(), "finished")
		if part.Seconds() == 0 {
			table = append(table, []string{name, "-", "-", "-", "-", "-", "-", "-", "-", "-", status})
			continue
		}
		result, cpu := resultOf(part.Run), 0.0
		for _, p := range part.Phases {
			cpu += p.ClientCPU
		}
		table = append(table, []string{
			name, result.Offered, result.Answered, result.P50, result.P99, fmt.Sprint(result.Retries),
			fmt.Sprint(result.Failed), fmt.Sprint(result.Incorrect), fmt.Sprint(result.Unsent),
			fmt.Sprintf("%.2f of %d", cpu/1e6/part.Seconds(), part.Environment.CPUs), status,
		})
	}
	return table
}
