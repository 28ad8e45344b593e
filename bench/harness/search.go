package harness

import (
	"context"
	"fmt"
	"time"

	"vertebra/bench/outcome"
)

// Objective is a latency objective.
type Objective struct {
	// Reads and Writes are p99 limits. Reads includes searches.
	Reads, Writes time.Duration
}

// wrongShare is the highest acceptable error rate.
const wrongShare = 0.0001

// Met reports whether a phase met both latency limits with no unsent operations and few errors, and if not, why.
func (a Objective) Met(p outcome.Phase) (held bool, why string) {
	reads, writes := Latencies(p)
	count, wrong := p.Successes(), p.Wrong()
	switch {
	case count == 0:
		return false, "no request succeeded"
	case p.Unsent > 0:
		return false, fmt.Sprintf("%d unsent", p.Unsent)
	case float64(wrong) > wrongShare*float64(count):
		return false, fmt.Sprintf("%d failed", wrong)
	case float64(wrong+p.Retries()) > wrongShare*float64(count): // a retry must not hide a rejection
		return false, fmt.Sprintf("%d retries", p.Retries())
	case reads.At(99) > a.Reads:
		return false, fmt.Sprintf("p99 of reads is over the limit (%s)", reads.Summary())
	case writes.At(99) > a.Writes:
		return false, fmt.Sprintf("p99 of writes is over the limit (%s)", writes.Summary())
	}
	return true, ""
}

// Latencies returns a phase's combined histograms. Searches count as reads.
func Latencies(p outcome.Phase) (reads, writes outcome.Histogram) {
	reads, writes = outcome.NewHistogram(), outcome.NewHistogram()
	for _, o := range p.Operations {
		if o.Kind == outcome.KindWrite {
			writes.Add(o.Latency)
		} else {
			reads.Add(o.Latency)
		}
	}
	return reads, writes
}

// Search finds the highest rate that try accepts, with the relative precision within. It raises the rate by half until
// it fails, then bisects. It returns 0 if every rate down to a tenth of first fails.
func Search(ctx context.Context, first, within float64, try func(rate float64) (held bool, err error)) (highest float64, err error) {
	const up, tries = 1.5, 24
	low, high := 0.0, 0.0
	for rate, n := first, 0; n < tries && ctx.Err() == nil; n++ {
		held, err := try(rate)
		if err != nil {
			return low, err
		}
		if held {
			low = rate
		} else {
			high = rate
		}
		switch {
		case high == 0:
			rate = low * up
		case low == 0 && high < first/10:
			return 0, nil
		case low == 0:
			rate = high / up
		case high-low <= within*low:
			return low, nil
		default:
			rate = (low + high) / 2
		}
	}
	return low, ctx.Err()
}
