package harness

import (
	"fmt"
	"time"

	"vertebra/bench/outcome"
)

// lateAt is the p99 client lateness above which a run gets a warning.
const lateAt = 5 * time.Millisecond

// findings returns warnings about the validity of a run.
func findings(r outcome.Run) (warnings []string) {
	for _, p := range r.Phases {
		warn := func(applies bool, format string, arg any) {
			if applies {
				warnings = append(warnings, p.Name+": "+fmt.Sprintf(format, arg))
			}
		}
		warn(p.Unsent > 0, "%d operations could not be sent: the rate was not sustained", p.Unsent)
		if p.Lateness != nil {
			late := p.Lateness.At(99).Round(time.Microsecond)
			warn(late > lateAt, "idle clients started operations more than %v late: the generator is short of CPU", late)
		}
		for _, server := range p.Servers {
			warn(server.Restarted, "%s stopped or restarted: its earlier resource use is not counted", server.Name)
		}
		stale := int64(0)
		for _, o := range p.Operations {
			stale += o.Stale
		}
		warn(p.Wrong() > 0, "%d operations failed or returned an incorrect response", p.Wrong())
		warn(p.Retries() > 0, "%d retries: a node was overloaded or unavailable, or applied a rate limit", p.Retries())
		warn(stale > 0, "%d reads were staler than allowed", stale)
	}
	return warnings
}
