package page

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"vertebra/bench/outcome"
)

// row is one line of the tables: an operation of clients of a data centre, over all phases
// of a run, or over one.
type row struct {
	Operation, DataCentre string
	Count, Retries        int64
	Failed, Incorrect     int64
	PerSecond             float64
	P50, P90, P99, P999   string
	Max                   string
	Age, Stale            string
	Errors                string
}

// rows sums phases by operation and, if apart is set, by data centre.
func rows(phases []outcome.Phase, apart bool) (all []row) {
	type key struct{ operation, dataCentre string }
	var order []key
	sums, seconds := map[key]*outcome.Operation{}, 0.0
	for _, p := range phases {
		seconds += p.Seconds
		for _, o := range p.Operations {
			k := key{operation: o.Name}
			if apart {
				k.dataCentre = o.DataCentre
			}
			if sums[k] == nil {
				order = append(order, k)
				sums[k] = &outcome.Operation{Name: o.Name, DataCentre: k.dataCentre, Kind: o.Kind, Errors: map[string]int64{}, Latency: outcome.NewHistogram()}
			}
			sum := sums[k]
			sum.Count, sum.TooMany, sum.Stale = sum.Count+o.Count, sum.TooMany+o.TooMany, sum.Stale+o.Stale
			sum.Retries += o.Retries
			sum.Latency.Add(o.Latency)
			for kind, n := range o.Errors {
				sum.Errors[kind] += n
			}
			if o.Age != nil {
				if sum.Age == nil {
					age := outcome.NewHistogram()
					sum.Age = &age
				}
				sum.Age.Add(*o.Age)
			}
		}
	}
	slices.SortStableFunc(order, func(a, b key) int { return cmp.Compare(a.operation, b.operation) })
	for _, k := range order {
		o := *sums[k]
		if o.Count+o.Wrong()+o.Retries+o.Latency.Count() == 0 { // the mix never drew it
			continue
		}
		r := row{Operation: o.Name, DataCentre: o.DataCentre, Count: o.Count, Failed: o.Wrong() - o.Incorrect(),
			Incorrect: o.Incorrect(), PerSecond: float64(o.Count) / max(seconds, 1e-9),
			P50: percentile(o.Latency, 50), P90: percentile(o.Latency, 90), P99: percentile(o.Latency, 99),
			P999: percentile(o.Latency, 99.9), Max: milliseconds(o.Latency.Max()), Retries: o.Retries}
		if o.Age != nil {
			r.Age = percentile(*o.Age, 99)
		}
		if o.Age != nil || o.Stale > 0 {
			r.Stale = fmt.Sprint(o.Stale)
		}
		var kinds []string
		for kind, n := range o.Errors {
			kinds = append(kinds, fmt.Sprintf("%s: %d", outcome.DescribeFailure(kind), n))
		}
		slices.Sort(kinds)
		if o.TooMany > 0 { // not an error, but faster than a full result
			kinds = append(kinds, fmt.Sprintf("too many matches (not a failure): %d", o.TooMany))
		}
		r.Errors = strings.Join(kinds, ", ")
		all = append(all, r)
	}
	return all
}

// tooFew replaces a percentile that rests on too few requests.
const tooFew = "-"

// percentile formats a percentile in milliseconds, or returns tooFew.
func percentile(h outcome.Histogram, p float64) string {
	return cmp.Or(milliseconds(h.Estimate(p)), tooFew)
}

// milliseconds formats d with three significant digits.
func milliseconds(d time.Duration) string {
	v := float64(d) / float64(time.Millisecond)
	switch {
	case d == 0:
		return ""
	case v < 1:
		return fmt.Sprintf("%.3f", v)
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// sharesText returns each operation's measured share of a run whose workload is a list of weights, and otherwise "".
func sharesText(r outcome.Run) string {
	if !strings.Contains(r.Settings.Workload, "=") {
		return ""
	}
	all := rows(r.Phases, false)
	var total int64
	for _, row := range all {
		total += row.Count + row.Failed + row.Incorrect
	}
	var shares []string
	for _, row := range all {
		share := float64(row.Count+row.Failed+row.Incorrect) / float64(max(total, 1))
		shares = append(shares, fmt.Sprintf("%s %.1f%%", row.Operation, 100*share))
	}
	return strings.Join(shares, ", ")
}

func offered(p outcome.Phase) string {
	if p.Rate == 0 {
		return "closed"
	}
	return fmt.Sprintf("%.0f", p.Rate)
}

// differ reports whether phases were made differently, so that each is worth a line.
func differ(phases []outcome.Phase) bool {
	return slices.ContainsFunc(phases, func(p outcome.Phase) bool { return p.Rate != phases[0].Rate || p.Clients != phases[0].Clients })
}

func perSecond(p outcome.Phase) float64 { return float64(p.Successes()) / max(p.Seconds, 1e-9) }

// costText formats the server CPU time per operation.
func costText(phases []outcome.Phase) string {
	if cost := outcome.CPUPerOperation(phases...); cost > 0 {
		return fmt.Sprintf("%.1f µs per operation", cost)
	}
	return "not measured"
}

// describe summarises a run's settings in one line.
func describe(r outcome.Run) string {
	s := r.Settings
	text := fmt.Sprintf("%s: %s over %s, %s", s.System, s.Workload, s.Client, counted(s.Clients, "client"))
	if r.Parts != nil {
		text += ", " + counted(len(r.Parts), "generator")
	}
	if s.GeneratorCentre != "" {
		text += ", generator in " + s.GeneratorCentre
	} else if r.Generator == nil && s.Shards == 0 && s.System == "vertebra" && len(s.DataCentres) > 1 {
		text += ", one generator for all data centres (set --data-centre to say where)"
	}
	if s.Rate > 0 {
		text += fmt.Sprintf(", %.0f/s offered", s.Rate)
	}
	text += ", " + counted(s.People, "patient")
	if s.NationalDensity {
		text += " at national density"
	}
	if s.Years > 0 {
		text += fmt.Sprintf(" with a %d-year history", s.Years)
	}
	if s.Nodes > 0 {
		noun := "node"
		if s.System == "vertebra" && s.Shards == 0 { // of an existing cluster, a run knows only the addresses that it used
			noun = "endpoint"
		}
		text += ", " + counted(s.Nodes, noun)
	}
	if s.Freshness != "" {
		text += ", " + s.Freshness
	}
	if len(s.Links) > 0 {
		text += ", simulated delays between data centres"
	}
	if s.HTTP != "" {
		text += ", " + s.HTTP
	}
	return text
}

// counted formats a number with its noun, as in "1 node" and "3 nodes".
func counted(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(n, noun, ""))
}

// ifKnown formats a value, or returns "" for zero, which results use for what was not measured.
func ifKnown[T int | float64](format string, v T) string {
	if v == 0 {
		return ""
	}
	return fmt.Sprintf(format, v)
}

// withoutEmptyColumns removes the columns that have only a heading. It returns nil if the table has only headings.
func withoutEmptyColumns(table [][]string) [][]string {
	if len(table) == 1 {
		return nil
	}
	for column := range slices.Backward(table[0]) {
		if !slices.ContainsFunc(table[1:], func(row []string) bool { return row[column] != "" }) {
			for i, row := range table {
				table[i] = slices.Delete(row, column, column+1)
			}
		}
	}
	return table
}

// phaseTable returns the headings and a row for each phase.
func phaseTable(r outcome.Run) [][]string {
	table := [][]string{{"phase", "offered/s", "completed/s", "p50 ms", "p99 ms", "server CPU µs/op", "unsent",
		"failed", "incorrect"}}
	for _, p := range r.Phases {
		all := p.Latency()
		table = append(table, []string{p.Name, offered(p), fmt.Sprintf("%.0f", perSecond(p)), percentile(all, 50),
			percentile(all, 99), ifKnown("%.1f", outcome.CPUPerOperation(p)), fmt.Sprint(p.Unsent),
			fmt.Sprint(p.Wrong() - p.Incorrect()), fmt.Sprint(p.Incorrect())})
	}
	return withoutEmptyColumns(table)
}

// failureReasons returns a line for each operation that has failures, or searches with too many matches.
func failureReasons(r outcome.Run) (lines []string) {
	for _, o := range rows(r.Phases, false) {
		if o.Errors != "" {
			lines = append(lines, o.Operation+": "+o.Errors)
		}
	}
	return lines
}
