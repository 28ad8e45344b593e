package harness

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"vertebra/bench/outcome"
)

// lateAt is the p99 client lateness above which a run gets a warning.
const lateAt = 5 * time.Millisecond

// findings returns warnings about the validity of a run. Each kind of count has one warning, with its total, which
// names the affected phases unless it applies to all. Failures are not warnings: [outcome.Run.Assess] counts them.
func findings(r outcome.Run) (warnings []string) {
	warn := func(one, many, rest string, count func(outcome.Phase) int64) {
		var total int64
		var phases []string
		for _, p := range r.Phases {
			if n := count(p); n > 0 {
				total, phases = total+n, append(phases, p.Name)
			}
		}
		text := fmt.Sprintf("%d %s%s", total, english.PluralWord(int(total), one, many), rest)
		if len(phases) < len(r.Phases) {
			text = strings.Join(phases, ", ") + ": " + text
		}
		if total > 0 {
			warnings = append(warnings, text)
		}
	}
	warn("operation", "operations", " could not be sent: the rate was not sustained",
		func(p outcome.Phase) int64 { return p.Unsent })
	warn("retry", "retries", ": a node was overloaded or unavailable, or applied a rate limit", outcome.Phase.Retries)
	warn("read was", "reads were", " staler than allowed", func(p outcome.Phase) (stale int64) {
		for _, o := range p.Operations {
			stale += o.Stale
		}
		return stale
	})
	var late time.Duration
	for _, p := range r.Phases {
		if p.Lateness != nil {
			late = max(late, p.Lateness.At(99).Round(time.Microsecond))
		}
		for _, s := range p.Servers {
			if s.Restarted {
				warnings = append(warnings, restartWarning(r, p, s.Name))
			}
		}
	}
	if late > lateAt {
		warnings = append(warnings,
			fmt.Sprintf("idle clients started operations more than %v late: the generator is short of CPU", late))
	}
	return warnings
}

// restartWarning returns the warning about a node that restarted in a phase. It names the phase only if there are several.
func restartWarning(r outcome.Run, p outcome.Phase, node string) string {
	warning := "the node " + node + " stopped or restarted, so the CPU time and memory that it used before are not counted"
	if len(r.Phases) > 1 {
		return p.Name + ": " + warning
	}
	return warning
}

// clockWarnings returns a warning that names the nodes whose reads were not local, if there are any.
func clockWarnings(nodes []string) []string {
	if len(nodes) == 0 {
		return nil
	}
	names := english.WordSeries(slices.Compact(slices.Sorted(slices.Values(nodes))), "and")
	return []string{"reads at " + names + " were not local, because a node could not notice a pause of its virtual machine: " +
		"give it its host's clock, or set --clock-server"}
}
