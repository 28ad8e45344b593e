package jobs

import (
	"iter"

	"vertebra/cluster/base"
	"vertebra/cluster/requests"
)

// EventsAfter yields the shard's events after the given one, in log order. v must be a local view.
func EventsAfter(v *requests.View, of base.ShardID, behind EventID) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		state := v.State()
		if state == nil {
			yield(Event{}, base.ErrNotLeader)
			return
		}
		for e, err := range state.Events(max(behind.Index, 1) - 1) {
			at := EventID{Shard: of, Index: e.Index, Ordinal: e.Ordinal}
			if err == nil && !at.after(behind) {
				continue
			}
			if !yield(Event{EventID: at, Time: e.Time, Event: e.Event}, err) || err != nil {
				return
			}
		}
	}
}
