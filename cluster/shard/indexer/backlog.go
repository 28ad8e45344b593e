package indexer

import (
	"slices"
	"time"

	"vertebra/storage"
)

const (
	// briefFor is how long a rebuild counts as brief, unless more than briefLeft of it remains. The first estimates are
	// rough, so briefLeft is much longer.
	briefFor  = 30 * time.Second
	briefLeft = 10 * time.Minute
)

// Backlog describes the replicas whose index cannot serve searches.
type Backlog struct {
	// Shards is sorted, and Done is the share of their slots that has been rebuilt.
	Shards []storage.ShardID
	Done   float64
	// Remaining estimates the time until all have caught up. It is 0 if that is not known.
	Remaining time.Duration
	// Brief means that the rebuild has only just begun, will not take long, and has failed no search.
	Brief bool
}

// Backlog returns the work that remains until every replica serves searches.
func (x *Indexer) Backlog() Backlog {
	backlog, now := Backlog{Brief: true}, x.config.Clock.Now()
	var slots, walked int32
	for id, r := range *x.replicas.Load() {
		if x.Serves(r) {
			continue
		}
		bounds, lostAt := r.State.Bounds(), r.lostAt.Load()
		slots += int32(bounds.High-bounds.Low) + 1
		walked += r.walked.Load()
		isRecent := !r.IsSearchable() && lostAt != nil && now.Sub(*lostAt) < briefFor
		backlog.Shards = append(backlog.Shards, id)
		backlog.Remaining = max(backlog.Remaining, time.Duration(r.remaining.Load()))
		backlog.Brief = backlog.Brief && isRecent && !r.missed.Load() && backlog.Remaining < briefLeft
	}
	slices.Sort(backlog.Shards)
	backlog.Done = float64(walked) / float64(max(slots, 1))
	return backlog
}
