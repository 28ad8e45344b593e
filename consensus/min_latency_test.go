package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestMajorityTrip(t *testing.T) {
	trips := map[raft.ServerID]time.Duration{"near": 1, "far": 5, "farther": 50}
	config := Config{ServerID: "self", ShortestRTT: func(id raft.ServerID) (time.Duration, bool) {
		return trips[id], trips[id] > 0
	}}
	for _, test := range []struct {
		voters []raft.ServerID
		want   time.Duration
		known  bool
	}{
		{[]raft.ServerID{"self"}, 0, true},
		{[]raft.ServerID{"self", "disconnected"}, 0, false},
		{[]raft.ServerID{"self", "near", "far"}, 1, true},
		{[]raft.ServerID{"self", "disconnected", "far"}, 5, true},
		{[]raft.ServerID{"self", "near", "far", "farther"}, 5, true},
	} {
		if got, known := config.majorityTrip(test.voters); got != test.want || known != test.known {
			t.Errorf("%+v: got %v, %v", test, got, known)
		}
	}
}
