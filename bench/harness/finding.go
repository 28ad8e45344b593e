package harness

import (
	"fmt"
	"time"

	"vertebra/bench/outcome"
)

// lateAt is the p99 client lateness above which a run gets a warning.
const lateAt = 5 * time.Millisecond

// findings returns warnings about the validity of a run.
func findings(r outcome.Run) (said []string) {
	for _, p := range r.Phases {
		if p.Unsent > 0 {
			said = append(said, fmt.Sprintf("%s: %d operations arrived and could not be begun: the rate was not held", p.Name, p.Unsent))
		}
		if p.Lateness != nil && p.Lateness.At(99) > lateAt {
			said = append(said, fmt.Sprintf("%s: 1 %% of operations were begun more than %v late by a client that waited for them: the machine had no time for the clients",
				p.Name, p.Lateness.At(99).Round(time.Microsecond)))
		}
		for _, server := range p.Servers {
			if server.Restarted {
				said = append(said, fmt.Sprintf("%s: %s ended or was started anew: what its process used before is in no figure of the servers", p.Name, server.Name))
			}
		}
		stale := int64(0)
		for _, o := range p.Operations {
			stale += o.Stale
		}
		if wrong := p.Wrong(); wrong > 0 {
			said = append(said, fmt.Sprintf("%s: %d operations were answered wrongly or not at all", p.Name, wrong))
		}
		if stale > 0 {
			said = append(said, fmt.Sprintf("%s: %d reads were older than they may be", p.Name, stale))
		}
	}
	return said
}
