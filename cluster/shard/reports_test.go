package shard

import (
	"testing"
	"time"
)

func TestLearnerCatchesUpOnlyAfterItsSnapshot(t *testing.T) {
	for _, c := range []struct {
		learner, leader uint64
		want            bool
	}{{0, 80, false}, {70, 80, true}, {70, 71 + maxPromotionLag, false}} {
		var r reports
		r.note("learner", c.learner, c.leader, time.Time{})
		if got := r.CaughtUp("learner"); got != c.want {
			t.Errorf("at entry %d of %d, caught up is %v", c.learner, c.leader, got)
		}
	}
}
