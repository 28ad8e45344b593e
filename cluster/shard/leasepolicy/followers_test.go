package leasepolicy

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

const trip = 40 * time.Millisecond

func matchOf(index uint64) func(raft.ServerID) uint64 {
	return func(raft.ServerID) uint64 { return index }
}

func TestLeaderObjectsToALateHolder(t *testing.T) {
	followers, now := Followers{Peers: new(Peers)}, time.Now()
	followers.NoteHolder("a", trip, now)
	for _, step := range []struct {
		name           string
		after          time.Duration
		match, applied uint64
		want           string
	}{
		{"caught up", 0, 5, 5, "[]"},
		{"idle, and the last entry is new", time.Second, 5, 9, "[]"},
		{"not yet late", trip + objectAfter, 6, 19, "[]"},
		{"late in spite of progress", 1, 7, 19, "[{a 9}]"},
		{"timed again", time.Second, 9, 30, "[]"},
		{"late again", time.Second, 9, 30, "[{a 30}]"},
		{"no longer a holder", timedFor, 9, 30, "[]"},
	} {
		now = now.Add(step.after)
		followers.Measure(step.applied, matchOf(step.match), now)
		if got := fmt.Sprint(followers.Objections(now)); got != step.want {
			t.Errorf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
}

func TestAcknowledgementsAreTimedWithoutALease(t *testing.T) {
	followers, now := Followers{Peers: new(Peers)}, time.Now()
	followers.Peers.SetUnsteady([]raft.ServerID{"a"})
	if !followers.NoteHolder("a", trip, now) || len(followers.Objections(now)) != 1 {
		t.Error("the leader does not object to an unsteady peer")
	}
	match := uint64(5)
	for _, delay := range []time.Duration{0, lateAfter, lateAfter + 1, overdueAfter + 1} {
		followers.Measure(match+1, matchOf(match), now)
		now = now.Add(trip + delay)
		match++
		followers.Measure(match, matchOf(match), now)
	}
	if got, want := followers.Peers.TakeAcks()["a"], (Acks{Timed: 4, Late: 2, Overdue: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestVoterHeedsOnlyALastingObjection(t *testing.T) {
	for name, test := range map[string]struct {
		gap     time.Duration
		entries []uint64
		want    bool
	}{
		"repeated":                    {ObjectionInterval, []uint64{7, 7, 7}, true},
		"brief":                       {ObjectionInterval, []uint64{7, 7}, false},
		"about different entries":     {ObjectionInterval, []uint64{7, 7, 8, 8}, false},
		"delivered together by a cut": {time.Millisecond, []uint64{7, 7, 7, 7, 7, 7}, false},
		"long after each other":       {refusalLasts, []uint64{0, 0}, false},
	} {
		var refusals Refusals
		now := time.Now()
		for _, entry := range test.entries {
			now = now.Add(test.gap)
			refusals.Note([]Objection{{"a", entry}}, now)
		}
		for i, after := range []time.Duration{0, refusalLasts - 1, refusalLasts} {
			refuses, first := refusals.Refuses("a", now.Add(after))
			if refuses != (test.want && i < 2) || first != (test.want && i == 0) {
				t.Errorf("%s: after %v, refuses is %v and first %v", name, after, refuses, first)
			}
		}
	}
}
