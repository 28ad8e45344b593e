package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Slow entries are pipelined unless pings show that a majority is nearby.
func TestPingsOverrideSlowEntries(t *testing.T) {
	trips := map[raft.ServerID]time.Duration{"near": time.Millisecond, "far": farFlight, "farther": 10 * farFlight}
	config := Config{ServerID: "self", ShortestRTT: func(id raft.ServerID) (time.Duration, bool) {
		return trips[id], trips[id] > 0
	}}
	for _, test := range []struct {
		voters []raft.ServerID
		want   int
	}{
		{[]raft.ServerID{"self"}, 1},
		{[]raft.ServerID{"self", "near", "far"}, 1},
		{[]raft.ServerID{"self", "disconnected", "far"}, maxInFlight},
		{[]raft.ServerID{"self", "near", "far", "farther"}, maxInFlight},
	} {
		q := newTestQueue()
		q.flight = minLatency(50 * time.Millisecond)
		q.setMajorityTrip(config.majorityTrip(test.voters))
		for ok := true; ok; _, ok = q.tryTake(nil) {
			pushed(t, q, 1)
		}
		if q.inFlight != test.want {
			t.Errorf("voters %v: %d entries in flight, want %d", test.voters, q.inFlight, test.want)
		}
	}
}
