package lease

import (
	"testing"
	"time"
)

// A lease expires across a suspend, which only the wall clock shows, and even if the wall clock is set back.
func TestLeaseExpiry(t *testing.T) {
	asked := time.Now()
	h := Promise{Asked: Instant{Own: asked}}
	asleep := Promise{Asked: Instant{Own: asked.Round(0).Add(-time.Minute)}} // without a monotonic reading, the wall clock counts
	for name, test := range map[string]struct {
		lease Promise
		at    time.Time
		lasts bool
	}{
		"just given":  {h, asked, true},
		"to its end":  {h, asked.Add(HolderDuration - 1), true},
		"over":        {h, asked.Add(HolderDuration), false},
		"after sleep": {asleep, asked, false},
	} {
		if test.lease.ValidAt(Instant{Own: test.at}) != test.lasts {
			t.Errorf("%s: lasts is %v", name, !test.lasts)
		}
	}
}

func TestLease(t *testing.T) {
	for name, test := range map[string]struct {
		// The holder is a. promisers have made promises with the floor 10.
		voters, promisers string
		change            func(*Log)
		want              bool
	}{
		"a voter and one other":      {"abc", "c", nil, true},
		"a voter alone":              {"abc", "", nil, false},
		"a sole voter":               {"a", "", nil, true},
		"no members":                 {"", "bc", nil, false},
		"half of the voters":         {"abcd", "b", nil, false},
		"one voter twice":            {"abcde", "bb", nil, false},
		"three of five":              {"abcde", "be", nil, true},
		"a promise of a non-voter":   {"abc", "d", nil, false},
		"a non-voter and one voter":  {"bcd", "b", nil, false},
		"a non-voter and two voters": {"bcd", "bc", nil, true},
		"below the floor":            {"abc", "bc", func(l *Log) { l.Visible = 9 }, false},
		"a state ahead of its log":   {"abc", "bc", func(l *Log) { l.Committed = 9 }, false},
		"behind its erased log":      {"abc", "bc", func(l *Log) { l.Erased = 11 }, false},
		"only the earlier voters":    {"abcd", "b", changedFrom("abc", 11), false},
		"only the latest voters":     {"abc", "b", changedFrom("abcd", 11), false},
		"both sets of voters":        {"abc", "bd", changedFrom("abcd", 11), true},
		"unknown earlier voters":     {"abc", "bc", changedFrom("", 11), false},
		"a change that is visible":   {"abc", "b", changedFrom("abcd", 9), true},
	} {
		log := logOf(test.voters, 10)
		if test.change != nil {
			test.change(&log)
		}
		var held Held
		for _, voter := range ids(test.promisers) {
			held = held.With(Promise{voter, instant(0), 10})
		}
		if held.IsLease("a", log, instant(319)) != test.want {
			t.Errorf("%s: want %v", name, test.want)
		}
		if test.voters != "a" && held.IsLease("a", log, instant(320)) {
			t.Errorf("%s: the lease outlasts its promises", name)
		}
	}
}

func changedFrom(voters string, index uint64) func(*Log) {
	return func(l *Log) { l.Members.EarlierVoters, l.Members.Index = ids(voters), index }
}

func TestLateResponseShortensNoLease(t *testing.T) {
	held := Held{}.With(Promise{"b", instant(125), 1}).With(Promise{"b", instant(0), 1}).With(Promise{"c", instant(0), 1})
	if !held.IsLease("a", logOf("abc", 10), instant(400)) {
		t.Errorf("%+v is no lease", held)
	}
}

func TestConfirmationNeedsTheLeadersTerm(t *testing.T) {
	for tenure, want := range map[Tenure]bool{
		{Leading: true, Term: 3}: true,
		{Leading: true, Term: 5}: false,
		{Term: 3}:                false,
	} {
		if _, reads := tenure.ReadIndex(3); reads != want {
			t.Errorf("%+v: a confirmation of term 3 counts: %v", tenure, reads)
		}
	}
}

func TestLeaderNeedsItsMarker(t *testing.T) {
	tenure := Tenure{Leading: true, Term: 3, Marker: 7}
	if index, _ := tenure.ReadIndex(3); index != 7 {
		t.Errorf("a read waits for entry %d, want the marker", index)
	}
	if tenure.IsCurrent(6) || !tenure.IsCurrent(7) {
		t.Error("the leader must be current from its marker on")
	}
	tenure.Leading = false
	if tenure.IsCurrent(7) {
		t.Error("a deposed leader is current")
	}
}

func TestLeaderNeedsWhatItHasReleased(t *testing.T) {
	tenure := Tenure{Leading: true, Term: 3, Marker: 7, Released: 9}
	if index, _ := tenure.ReadIndex(3); index != 9 {
		t.Errorf("a read waits for entry %d, want the released one", index)
	}
	if !tenure.ShowsMarker(8) || tenure.IsCurrent(8) || !tenure.IsCurrent(9) {
		t.Error("the leader must be current from the released entry on")
	}
}
