package console

import "strings"

// pressure shows whether this node has more to do than it can. Times are in seconds, and counts are since its start.
type pressure struct {
	RejectedWrites, RejectedReads  float64
	Stalls, StallTime, SlowApplies float64
	// Pacing is set while background work gives way to requests. Backlogs lists the kinds that are ahead of their share.
	Pacing   bool
	Backlogs []backlog
}

type backlog struct {
	Kind    string
	Seconds float64
}

func pressureOf(all []gauge) (p pressure) {
	for _, g := range all {
		switch g.name {
		case "vertebra_api_requests_shed_total":
			if g.labels["class"] == "write" {
				p.RejectedWrites += g.value
			} else {
				p.RejectedReads += g.value
			}
		case "vertebra_storage_write_stalls_total":
			p.Stalls = g.value
		case "vertebra_storage_write_stall_seconds_total":
			p.StallTime = g.value
		case "vertebra_cluster_slow_applies_total":
			p.SlowApplies += g.value
		case "vertebra_background_pacing":
			p.Pacing = g.value > 0
		case "vertebra_background_backlog_seconds":
			if g.value > 0 {
				p.Backlogs = append(p.Backlogs, backlog{strings.ReplaceAll(g.labels["kind"], "_", " "), g.value})
			}
		}
	}
	return p
}
