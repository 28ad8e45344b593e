package health

import (
	"time"

	"vertebra/consensus/pacing"
)

// Backoff determines how long a node stays unsteady. Each relapse within Forgotten doubles the time, from First up to
// Longest, so that an intermittent fault does not make leaders and leases flap.
type Backoff struct{ First, Longest, Forgotten time.Duration }

func defaultBackoff() Backoff {
	return Backoff{First: 30 * time.Second, Longest: 10 * time.Minute, Forgotten: 20 * time.Minute}
}

// Judgement is the verdict on one node: steady, or unsteady for a cause. The zero value is steady.
type Judgement[C ~string] struct {
	// Cause is empty while the node is steady.
	Cause C
	// Until is the earliest time at which the node is steady again, and Length is the current or last backoff.
	Until  time.Time
	Length time.Duration
	ended  time.Time
}

// update applies the cause that is evident now, if any, and reports whether the node has just become unsteady.
func (j *Judgement[C]) update(now time.Time, cause C, backoff Backoff) (began bool) {
	switch {
	case j.Cause == "" && cause != "":
		if j.Length == 0 || now.Sub(j.ended) > backoff.Forgotten {
			j.Length = backoff.First
		} else {
			j.Length = pacing.Double(j.Length, backoff.Longest)
		}
		j.Cause, j.Until = cause, now.Add(j.Length)
		return true
	case j.Cause != "" && cause == "" && !now.Before(j.Until):
		j.Cause, j.ended = "", now
	}
	return false
}

// sensitivity returns the number by which thresholds are divided. Half the evidence keeps a node unsteady, so that a
// borderline fault does not flap.
func (j *Judgement[C]) sensitivity() int {
	if j.Cause != "" {
		return 2
	}
	return 1
}
