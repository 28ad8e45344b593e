package page

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"vertebra/bench/outcome"
)

// section is a part of a report's details: a table, some lines of text, or both.
type section struct {
	Title string
	// The first row of Table holds its headings.
	Table [][]string
	Lines []string
}

// sectionsOf returns the details of a run. If full is set, it includes those that are too long for a terminal.
func sectionsOf(r outcome.Run, full bool) []section {
	operations := section{Title: "Operations", Table: operationTable(r, false), Lines: failureReasons(r)}
	if shares := sharesText(r); shares != "" {
		operations.Lines = append(operations.Lines, "shares: "+shares)
	}
	all := []section{
		{Title: "Injected faults", Table: faultTable(r)},
		{Title: "Latency by data centre", Table: centreTable(r), Lines: waitLines(r)},
		{Title: "Generators", Table: generatorTable(r)},
	}
	if full || differ(r.Phases) {
		all = append(all, section{Title: "Phases", Table: phaseTable(r)})
	}
	all = append(all, operations)
	// A terminal gets the longest table only if simulated delays make the data centres differ.
	wantsCentres := full || len(r.Settings.Links) > 0
	if wantsCentres && several(r) {
		all = append(all, section{Title: "Operations by data centre", Table: operationTable(r, true)})
	}
	if full {
		all = append(all, section{Title: "Servers", Table: serverTable(r)})
	}
	all = append(all, section{Title: "Totals", Lines: append([]string{resultOf(r).String()}, cpuLines(r)...)})
	return slices.DeleteFunc(all, func(s section) bool { return len(s.Table) <= 1 && s.Lines == nil })
}

// faultTable returns the headings, and the effect of each fault on each kind of operation in each data centre.
func faultTable(r outcome.Run) [][]string {
	table := [][]string{{"fault", "from s", "to s", "clients in", "kind", "errors", "seconds without a response",
		"usual p99 ms", "worst p99 ms", "recovered after s"}}
	p99 := func(micros float64) string {
		return cmp.Or(milliseconds(time.Duration(micros*float64(time.Microsecond))), tooFew)
	}
	for _, one := range r.Recoveries() {
		recovered := fmt.Sprintf("%.0f", one.Normal)
		if !one.Recovered && one.Normal > 0 {
			recovered = "not recovered"
		} else if !one.Recovered { // the run ended too soon to show an effect
			recovered = tooFew
		}
		table = append(table, []string{
			one.Mark.Text, fmt.Sprintf("%.1f", one.Mark.At), fmt.Sprintf("%.1f", one.Mark.Until),
			cmp.Or(one.DataCentre, "all"), string(one.Kind), fmt.Sprint(one.Errors), fmt.Sprint(one.Silent),
			p99(one.Usual), p99(one.Worst), recovered,
		})
	}
	return withoutEmptyColumns(table)
}

// operationTable returns the headings and a row for each operation and, if apart is set, data centre.
func operationTable(r outcome.Run, apart bool) [][]string {
	table := [][]string{{"operation", "data centre", "count", "per second", "p50 ms", "p90 ms", "p99 ms", "p99.9 ms",
		"max ms", "p99 age ms", "stale", "retries", "failed", "incorrect"}}
	for _, o := range rows(r.Phases, apart) {
		table = append(table, []string{o.Operation, o.DataCentre, fmt.Sprint(o.Count), number(roughly(o.PerSecond)),
			o.P50, o.P90, o.P99, o.P999, cmp.Or(o.Max, tooFew), o.Age, o.Stale, fmt.Sprint(o.Retries),
			fmt.Sprint(o.Failed), fmt.Sprint(o.Incorrect)})
	}
	return withoutEmptyColumns(table)
}

// several reports whether the clients are in more than one data centre.
func several(r outcome.Run) bool {
	all := r.Whole().Operations
	return slices.ContainsFunc(all, func(o outcome.Operation) bool { return o.DataCentre != all[0].DataCentre })
}

// serverTable returns the headings and each measured server's usage over all phases.
func serverTable(r outcome.Run) [][]string {
	table := [][]string{{"process", "data centre", "cores", "syncs", "MB written", "MB resident"}}
	var order []string
	sums := map[string]outcome.Process{}
	for _, p := range r.Phases {
		for _, s := range p.Servers {
			sum, ok := sums[s.Name]
			if !ok {
				order = append(order, s.Name)
			}
			sums[s.Name] = outcome.Process{
				DataCentre: s.DataCentre, CPU: sum.CPU + s.CPU, Fsyncs: sum.Fsyncs + s.Fsyncs,
				Written: sum.Written + s.Written, Memory: max(sum.Memory, s.Memory),
			}
		}
	}
	for _, name := range order {
		if s := sums[name]; s.CPU > 0 || s.Memory > 0 {
			table = append(table, []string{name, s.DataCentre, ifKnown("%.2f", s.CPU/1e6/max(r.Seconds(), 1e-9)),
				ifKnown("%d", int(s.Fsyncs)), ifKnown("%.1f", float64(s.Written)/1e6), ifKnown("%.0f", float64(s.Memory)/1e6)})
		}
	}
	return withoutEmptyColumns(table)
}

// waitLines says what the servers' reads and searches waited for.
func waitLines(r outcome.Run) (lines []string) {
	if waits := waitsText(r); waits != "" {
		lines = append(lines, waitsLabel+": "+waits)
	}
	for _, fact := range causeFacts(r) {
		lines = append(lines, fact[0]+": "+fact[1])
	}
	return lines
}

// cpuLines describes the CPU time of the servers and the clients.
func cpuLines(r outcome.Run) (lines []string) {
	cpu, clients, seconds := 0.0, 0.0, r.Seconds()
	for _, p := range r.Phases {
		for _, s := range p.Servers {
			cpu += s.CPU
		}
		clients += p.ClientCPU
	}
	if seconds > 0 && r.Parts == nil {
		servers := "server CPU not measured"
		if cpu > 0 {
			servers = fmt.Sprintf("servers %.2f cores, %s", cpu/1e6/seconds, costText(r.Phases))
		}
		lines = append(lines, fmt.Sprintf("%s; clients %.2f cores; this machine has %d",
			servers, clients/1e6/seconds, r.Environment.CPUs))
	}
	if cpu > 0 && r.DeferredCPU > 0 {
		cost := outcome.CPUPerOperation(r.Phases...) * (1 + r.DeferredCPU/cpu)
		lines = append(lines, fmt.Sprintf("%.1f µs per operation with deferred work", cost))
	}
	return lines
}
