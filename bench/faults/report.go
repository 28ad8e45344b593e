package faults

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	measured "vertebra/bench/outcome"
)

// WriteHeader writes the header of the table of runs. The gap and served columns show Result.LongestGap and
// Result.ServedGap.
func WriteHeader(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%-10s %5s %6s %9s %7s %8s %8s %9s %6s %9s %7s %7s  %s\n",
		"mix", "nodes", "seed", "answered", "per s", "writes", "refused", "ambiguous", "faults", "histories", "gap", "served", "verdict")
	return err
}

// WriteRow writes a run's line of the table, and its findings.
func WriteRow(w io.Writer, r Result) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%-10s %5d %6d %9d %7.0f %8d %8d %9d %6d %9d %7s %7s  %s\n",
		r.Mix, r.Nodes, r.Seed, r.Answered, r.PerSecond, r.Operations[kindWrite.String()][succeeded.String()],
		r.count(refused), r.count(ambiguous), len(r.Faults), r.Histories, r.LongestGap.Round(10*time.Millisecond), r.ServedGap.Round(10*time.Millisecond), r.verdictText())
	if r.Resizing != nil {
		fmt.Fprintf(&b, "  %v\n", r.Resizing)
	}
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "  %v\n", f)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (r *Result) verdictText() string {
	switch {
	case r.Verdict == Failed:
		return fmt.Sprintf("FAILED: %d findings", len(r.Findings))
	case r.Undecided > 0:
		return fmt.Sprintf("VOID: %d histories undecided", r.Undecided)
	case r.Verdict == Void && r.lacksFaults() && r.Mix == mixResize:
		return "VOID: the run ended before the last merge"
	case r.Verdict == Void && r.lacksFaults():
		return "VOID: no fault was carried out"
	case r.Verdict == Void:
		return fmt.Sprintf("VOID: under %.0f operations per second", r.Minimum)
	}
	return string(r.Verdict)
}

// Results holds the results of several runs.
type Results []Result

// Wrong implements Seen.
func (results Results) Wrong() string {
	bad := 0
	for _, r := range results {
		if r.Verdict != Passed {
			bad++
		}
	}
	if bad == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d runs failed or are void", bad, len(results))
}

// WriteText summarises all runs: operations by kind and outcome, write gaps by kind of fault, and verdicts.
func (results Results) WriteText(w io.Writer) error {
	var text strings.Builder
	fmt.Fprintf(&text, "\n%-16s", "operations")
	for o := range outcomes {
		fmt.Fprintf(&text, " %11s", o)
	}
	text.WriteByte('\n')
	for k := range kinds {
		fmt.Fprintf(&text, "%-16s", k)
		for o := range outcomes {
			var sum int64
			for _, r := range results {
				sum += r.Operations[k.String()][o.String()]
			}
			fmt.Fprintf(&text, " %11d", sum)
		}
		text.WriteByte('\n')
	}
	// Group the write gaps by kind of fault.
	gaps := map[string][]time.Duration{}
	for _, r := range results {
		for _, f := range r.Faults {
			gaps[f.Kind] = append(gaps[f.Kind], f.LongestGap)
		}
	}
	fmt.Fprintf(&text, "\n%-32s %6s %12s %12s\n", "faults", "", "median gap", "longest gap")
	sorts := make([]string, 0, len(gaps))
	for sort := range gaps {
		sorts = append(sorts, sort)
	}
	slices.Sort(sorts)
	for _, sort := range sorts {
		all := gaps[sort]
		fmt.Fprintf(&text, "%-32s %6d %12v %12v\n", sort, len(all),
			measured.Median(all).Round(time.Millisecond), slices.Max(all).Round(time.Millisecond))
	}
	verdicts := map[Verdict]int{}
	for _, r := range results {
		verdicts[r.Verdict]++
	}
	fmt.Fprintf(&text, "\n%d runs: %d passed, %d void, %d failed\n", len(results), verdicts[Passed], verdicts[Void], verdicts[Failed])
	_, err := io.WriteString(w, text.String())
	return err
}
