package outcome

import (
	"fmt"
	"strings"
	"time"
)

// Objective holds the latency targets of a run.
type Objective struct {
	// Reads and Writes are p99 limits. Reads includes searches.
	Reads  time.Duration `json:"p99_reads_ns"`
	Writes time.Duration `json:"p99_writes_ns"`
}

// String describes the targets.
func (a Objective) String() string {
	return fmt.Sprintf("the p99 targets of %v for reads and %v for writes", a.Reads, a.Writes)
}

// wrongShare is the highest acceptable error rate.
const wrongShare = 0.0001

// Met reports whether a phase met both latency limits with no unsent operations and few errors, and if not, why.
func (a Objective) Met(p Phase) (held bool, why string) {
	count, wrong := p.Successes(), p.Wrong()
	switch {
	case count == 0:
		return false, "no request succeeded"
	case p.Unsent > 0:
		return false, fmt.Sprintf("%d unsent", p.Unsent)
	case float64(wrong) > wrongShare*float64(count):
		return false, fmt.Sprintf("%d failed, %d incorrect", wrong-p.Incorrect(), p.Incorrect())
	case float64(wrong+p.Retries()) > wrongShare*float64(count): // a retry must not hide a rejection
		return false, fmt.Sprintf("%d retries", p.Retries())
	}
	why = a.exceeded(p)
	return why == "", why
}

// exceeded describes each latency limit that a phase exceeds, or returns "".
func (a Objective) exceeded(p Phase) string {
	var all []string
	check := func(name string, latency Histogram, limit time.Duration) {
		switch {
		case latency.At(99) <= limit:
		case latency.Supports(99):
			all = append(all, fmt.Sprintf("p99 of %s is over the limit (%s)", name, latency.Summary()))
		default:
			all = append(all, fmt.Sprintf("too few requests to measure the p99 of %s, and the slowest is over the limit (%s)",
				name, latency.Summary()))
		}
	}
	reads, writes := p.Latencies()
	check("reads", reads, a.Reads)
	check("writes", writes, a.Writes)
	return strings.Join(all, "; ")
}

// Latencies returns the phase's combined histograms. Searches count as reads.
func (p Phase) Latencies() (reads, writes Histogram) {
	reads, writes = NewHistogram(), NewHistogram()
	for _, o := range p.Operations {
		if o.Kind == KindWrite {
			writes.Add(o.Latency)
		} else {
			reads.Add(o.Latency)
		}
	}
	return reads, writes
}
