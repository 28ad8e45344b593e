package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"vertebra/bench/outcome"
)

// Report holds a run's results and the settings needed to repeat it.
type Report struct {
	Environment outcome.Environment `json:"environment"`
	Settings    Settings            `json:"settings"`
	Results     []Result            `json:"results"`
	// Fresh holds the results of the freshness check, if it ran.
	Fresh []Result `json:"fresh,omitempty"`
}

// Wrong returns the number of failed operations.
func (r Report) Wrong() (n int64) {
	for _, result := range slices.Concat(r.Results, r.Fresh) {
		n += result.Wrong()
	}
	return n
}

// WriteJSON writes the report as indented JSON.
func (r Report) WriteJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(r)
}

const rowFormat = "%-17s %9s %8s %8s %8s %8s %8s %8s  %s\n"

// WriteHead writes the table header. WriteRow then prints each result as soon as it is measured.
func WriteHead(w io.Writer) error {
	_, err := fmt.Fprintf(w, rowFormat, "workload", "ops/s", "p50 ms", "p90 ms", "p99 ms", "p99.9 ms", "max ms", "CPU µs", "errors")
	return err
}

// WriteRow writes a result as one row.
func WriteRow(w io.Writer, r Result) error {
	l := r.Latency
	// TOO_MANY_MATCHES is not a fault, so it is listed separately.
	failures := fmt.Sprint(r.Wrong())
	var kinds []string
	for kind, n := range r.Faults {
		kinds = append(kinds, fmt.Sprintf("%d %s", n, outcome.DescribeFailure(kind)))
	}
	slices.Sort(kinds)
	if len(kinds) > 0 {
		failures += " (" + strings.Join(kinds, ", ") + ")"
	}
	if r.TooMany > 0 {
		failures += fmt.Sprintf("; too many matches %d", r.TooMany)
	}
	requests := r.Operations / int64(max(r.Batch, 1))
	cpu := "-"
	if r.CPUPerOperation != 0 {
		cpu = fmt.Sprintf("%.1f", r.CPUPerOperation)
	}
	_, err := fmt.Fprintf(w, rowFormat, r.Workload, fmt.Sprintf("%.0f", r.OpsPerSecond),
		percentile(l.P50, 50, requests), percentile(l.P90, 90, requests), percentile(l.P99, 99, requests),
		percentile(l.P999, 99.9, requests), milliseconds(l.Max), cpu, failures)
	return err
}

// percentile formats the latency at percentile p, or returns a dash if it rests on too few requests.
func percentile(us, p float64, requests int64) string {
	if !outcome.Supports(requests, p) {
		return "-"
	}
	return milliseconds(us)
}

func milliseconds(us float64) string {
	if us == 0 {
		return "-"
	}
	return fmt.Sprintf("%.3f", us/1000)
}
