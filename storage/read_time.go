package storage

import (
	"time"
)

// ReadTimer receives the time that a view has spent reading blocks that were not cached.
type ReadTimer interface{ AddReadTime(time.Duration) }

// SetReadTimer makes the view report to timer, at the latest when it is closed. A [ViewGroup] reports to the timer of its
// first view.
func (v *View) SetReadTimer(timer ReadTimer) { v.timer = timer }

// closeIterator closes an iterator, and reports its read time to timer unless that is nil.
func closeIterator(it iterator, timer ReadTimer) error {
	if timer != nil {
		if took := it.Stats().InternalStats.BlockReadDuration; took > 0 {
			timer.AddReadTime(took)
		}
	}
	return it.Close()
}
