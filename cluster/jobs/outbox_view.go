package jobs

import (
	"iter"

	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/requests"
)

// EventsAfter yields the shard's events after the given one, in log order. v must be a local view.
func EventsAfter(v *requests.View, of base.ShardID, behind jobapi.EventID) iter.Seq2[jobapi.Event, error] {
	return func(yield func(jobapi.Event, error) bool) {
		state := v.State()
		if state == nil {
			yield(jobapi.Event{}, base.ErrNotLeader)
			return
		}
		for e, err := range state.Events(max(behind.Index, 1) - 1) {
			at := jobapi.EventID{Shard: of, Index: e.Index, Ordinal: e.Ordinal}
			if err == nil && !at.After(behind) {
				continue
			}
			if !yield(jobapi.Event{EventID: at, Time: e.Time, Event: e.Event}, err) || err != nil {
				return
			}
		}
	}
}
