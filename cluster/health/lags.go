package health

import (
	"sync"
	"time"

	"vertebra/cluster/placement"
)

// maxLogSamples limits the samples kept for a shard, and so the greatest lag that can be measured.
const maxLogSamples = 120

// LogEnd is the end of a leader's log.
type LogEnd struct {
	// Term is the leader's term, and Marker is the index of its first entry in that term.
	Term, Marker uint64
	// Last is the index of its last entry.
	Last uint64
}

// Lags converts a follower's match index to the age of the oldest entry that it lacks. A count of entries would not do:
// a busy follower is always some entries behind, and a hung one in a quiet shard only a few.
//
// It is safe for concurrent use; mu guards logs.
type Lags struct {
	mu   sync.Mutex
	logs map[placement.ShardID]logHistory
}

// logHistory records how a log has grown in one term.
type logHistory struct {
	term    uint64
	samples []logSample // oldest first, with increasing indexes
}

// logSample means that the leader had stored index at the given uptime.
type logSample struct {
	index uint64
	at    time.Duration
}

// NewLags returns a Lags without samples.
func NewLags() *Lags { return &Lags{} }

// Sample records the logs of all shards that the node leads at an uptime, and forgets the others.
func (l *Lags) Sample(now time.Duration, led map[placement.ShardID]LogEnd) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := make(map[placement.ShardID]logHistory, len(led))
	for id, end := range led {
		h := l.logs[id]
		if h.term != end.Term {
			h = logHistory{term: end.Term}
		}
		if n := len(h.samples); n == 0 || h.samples[n-1].index < end.Last {
			h.samples = append(h.samples[max(n+1-maxLogSamples, 0):], logSample{end.Last, now})
		}
		next[id] = h
	}
	l.logs = next
}

// Of returns how far a follower that has stored the log up to match is behind, or 0 if that is less than
// placement.BriefLag. A follower without the leader's marker is behind from the start, because a new leader does not
// know how old the earlier entries are.
func (l *Lags) Of(now time.Duration, shard placement.ShardID, end LogEnd, match uint64) (lag time.Duration) {
	if match < end.Marker {
		lag = placement.BriefLag
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.logs[shard]; h.term == end.Term {
		for _, s := range h.samples {
			if s.index > match && now-s.at >= placement.BriefLag {
				return now - s.at
			}
		}
	}
	return lag
}
