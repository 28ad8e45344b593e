package shard

import (
	"math"
	"sync/atomic"

	"vertebra/cluster/transfer"
)

const (
	// A source that has not been tried is expected to send at the copy rate divided by untriedDivisor.
	untriedDivisor = 4
	// switchMargin is how many times faster another source must send the whole shard than the current one sends the
	// rest. The other has different tables, so all that has arrived is lost.
	switchMargin = 4
)

// sourceRates holds what a pull has learnt about the speed of its sources.
type sourceRates struct {
	// measured holds each source's last rate, in bytes per second.
	measured map[string]float64
	// faster is the source for which the pull is leaving its current one.
	faster string
	// arrived holds the bits of the share of the snapshot that has arrived. Another goroutine reads it.
	arrived atomic.Uint64
}

// note records the progress of the pull.
func (r *sourceRates) note(p transfer.Progress) {
	if p.BytesTotal > 0 {
		r.arrived.Store(math.Float64bits(float64(p.Bytes) / float64(p.BytesTotal)))
	}
}

// isSlow records the current source's rate, and reports whether the pull would end much sooner from an idle source.
func (s *SnapshotSources) isSlow(bytesPerSecond float64) bool {
	if s.rates.measured == nil {
		s.rates.measured = map[string]float64{}
	}
	s.rates.measured[s.asked] = bytesPerSecond
	host := s.Replica.Host
	left := 1 - math.Float64frombits(s.rates.arrived.Load())
	for _, other := range s.Servers() {
		if other == s.asked || s.penalty(other) > s.penalty(s.asked) || host.pulls.count(other) > 0 {
			continue
		}
		expected, tried := s.rates.measured[other]
		if !tried {
			expected = float64(host.Workers.Scheduler.CopyRate()) / untriedDivisor
		}
		if expected*left > switchMargin*bytesPerSecond {
			s.rates.faster = other
			return true
		}
	}
	return false
}
