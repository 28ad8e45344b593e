package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Backlog describes the background work of one kind that waits on disk.
type Backlog struct {
	Kind string `json:"kind"`
	// Items is the number of items that wait. A large number is an estimate.
	Items int64 `json:"items"`
	// PerSecond is the rate at which items have recently been completed.
	PerSecond float64 `json:"perSecond"`
	// SecondsLeft is how long the slowest node needs at its recent rate, if no more items arrive. It is 0 if that is not
	// known, because a node has made no progress recently.
	SecondsLeft int64 `json:"secondsLeft,omitempty"`
}

// TimeLeft formats SecondsLeft for display.
func (b Backlog) TimeLeft() string {
	const day = 24 * 60 * 60
	switch {
	case b.SecondsLeft <= 0:
		return "not known"
	case b.SecondsLeft >= 3*day:
		return fmt.Sprintf("%d days", b.SecondsLeft/day)
	}
	return (time.Duration(b.SecondsLeft) * time.Second).String()
}

// AddBacklogs adds nodes' backlogs to the cluster's totals.
func (s *Status) AddBacklogs(backlogs ...Backlog) {
	for _, b := range backlogs {
		i, found := slices.BinarySearchFunc(s.Backlogs, b, func(x, y Backlog) int { return cmp.Compare(x.Kind, y.Kind) })
		if !found {
			s.Backlogs = slices.Insert(s.Backlogs, i, b)
			continue
		}
		total := &s.Backlogs[i]
		total.Items += b.Items
		total.PerSecond += b.PerSecond
		if total.SecondsLeft == 0 || b.SecondsLeft == 0 {
			total.SecondsLeft = 0
		} else {
			total.SecondsLeft = max(total.SecondsLeft, b.SecondsLeft)
		}
	}
}
