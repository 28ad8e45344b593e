package quorum

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

func servers(names string) (ids []raft.ServerID) {
	for _, name := range names {
		ids = append(ids, raft.ServerID(name))
	}
	return ids
}

func asked(c *Confirmation) []raft.ServerID {
	return slices.DeleteFunc(slices.Clone(c.voters), func(id raft.ServerID) bool { return !c.NeedsTerm(id) })
}

// In each case, b reads and a leads in term 5 with configuration 9.
func TestFollower(t *testing.T) {
	leads := &Report{Leads: true, Term: 5, Configuration: 9}
	for _, c := range []struct {
		name, voters, asked string
		index, ownTerm      uint64
		report              *Report
		terms               []uint64
		want                Decision
	}{
		{"two of three", "abc", "", 9, 5, leads, nil, Confirmed},
		{"no report yet", "abc", "", 9, 5, nil, nil, Undecided},
		{"the reader is in an earlier term", "abc", "", 9, 4, leads, nil, Undecided},
		{"the reader is in a later term", "abc", "", 9, 6, leads, nil, Rejected},
		{"not the leader", "abc", "", 9, 5, &Report{Term: 5, Configuration: 9}, nil, Rejected},
		{"other voters", "abc", "", 8, 5, leads, nil, Rejected},
		{"both configurations are uncommitted", "abc", "", 0, 5, &Report{Leads: true, Term: 5}, nil, Rejected},
		{"the leader is no voter", "bcd", "", 9, 5, leads, nil, Rejected},
		{"a learner does not count", "acd", "cd", 9, 5, leads, nil, Undecided},
		{"a learner and one voter", "acd", "cd", 9, 5, leads, []uint64{5}, Confirmed},
		{"a learner and a sole voter", "a", "", 9, 5, leads, nil, Confirmed},
		{"two of four", "abcd", "cd", 9, 5, leads, []uint64{4}, Undecided},
		{"two of five", "abcde", "cde", 9, 5, leads, []uint64{0, 4}, Undecided},
		{"three of five", "abcde", "cde", 9, 5, leads, []uint64{4, 5}, Confirmed},
		{"three of five without the reader", "abcde", "cde", 9, 4, leads, []uint64{5, 5}, Confirmed},
		{"terms without a report", "abcde", "cde", 9, 5, nil, []uint64{5, 5, 5}, Undecided},
		{"a later term", "abcde", "cde", 9, 5, leads, []uint64{6, 5}, Rejected},
	} {
		t.Run(c.name, func(t *testing.T) {
			read := ForFollower(Configuration{servers(c.voters), c.index}, "b", "a")
			if got := asked(&read); !slices.Equal(got, servers(c.asked)) {
				t.Errorf("asks %v, want %q", got, c.asked)
			}
			for _, term := range c.terms {
				read.AddTerm(term)
			}
			if c.report != nil {
				read.AddReport(*c.report)
			}
			if got := read.Decide(c.ownTerm); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
		})
	}
}

// In each case, a leads in term 5.
func TestLeader(t *testing.T) {
	for _, c := range []struct {
		name, voters, asked string
		ownTerm             uint64
		terms               []uint64
		want                Decision
	}{
		{"sole voter", "a", "", 5, nil, Confirmed},
		{"one of three", "abc", "bc", 5, []uint64{4, 0}, Undecided},
		{"two of three", "abc", "bc", 5, []uint64{5}, Confirmed},
		{"one of two", "ab", "b", 5, nil, Undecided},
		{"a later term", "abc", "bc", 5, []uint64{6}, Rejected},
		{"its own term has moved on", "abc", "bc", 6, []uint64{5, 5}, Rejected},
		{"a leader that is leaving does not count", "bcd", "bcd", 5, []uint64{5}, Undecided},
		{"a leader that is leaving, and two voters", "bcd", "bcd", 5, []uint64{5, 5}, Confirmed},
	} {
		t.Run(c.name, func(t *testing.T) {
			read := ForLeader(servers(c.voters), "a", 5)
			if got := asked(&read); !slices.Equal(got, servers(c.asked)) {
				t.Errorf("asks %v, want %q", got, c.asked)
			}
			for _, term := range c.terms {
				read.AddTerm(term)
			}
			if got := read.Decide(c.ownTerm); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
		})
	}
}
