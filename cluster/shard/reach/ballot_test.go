package reach

import (
	"testing"
	"time"
)

func TestShouldStand(t *testing.T) {
	voter := func(last, rank uint64, changes ...func(*Voter)) Voter {
		v := Voter{Term: 5, Last: last, MayStand: true, Doubts: true, Rank: rank}
		for _, change := range changes {
			change(&v)
		}
		return v
	}
	hears := func(v *Voter) { v.Doubts = false }
	unfit := func(v *Voter) { v.MayStand = false }
	inTerm := func(term uint64) func(*Voter) { return func(v *Voter) { v.Term = term } }
	own, worse := voter(10, 5), voter(9, 9)
	of := func(others ...Voter) []Voter { return others }
	for name, test := range map[string]struct {
		Ballot
		want bool
	}{
		"the longest log":           {Ballot{own, of(worse), 3, 0, 0}, true},
		"before the limit":          {Ballot{own, of(worse), 3, 0, -1}, false},
		"a shorter log":             {Ballot{own, of(voter(11, 1)), 3, 0, 0}, false},
		"the higher rank":           {Ballot{own, of(voter(10, 4)), 3, 0, 0}, true},
		"the lower rank":            {Ballot{own, of(voter(10, 6)), 3, 0, time.Second}, false},
		"an unfit rival":            {Ballot{own, of(voter(10, 6, unfit)), 3, 0, 0}, true},
		"an unfit longer log":       {Ballot{own, of(voter(11, 6, unfit)), 3, 0, 0}, false},
		"unfit itself":              {Ballot{voter(10, 5, unfit), of(worse), 3, 0, 0}, false},
		"alone":                     {Ballot{own, nil, 3, 0, time.Second}, false},
		"the other hears":           {Ballot{own, of(voter(9, 1, hears)), 3, 0, time.Second}, false},
		"an earlier term":           {Ballot{own, of(voter(9, 1, inTerm(4))), 3, 0, 0}, false},
		"a later term":              {Ballot{own, of(worse, worse, voter(9, 1, inTerm(6))), 5, 0, 0}, false},
		"two of four":               {Ballot{own, of(worse), 4, 0, 0}, false},
		"three of five":             {Ballot{own, of(worse, worse), 5, 0, 0}, true},
		"a report is awaited":       {Ballot{own, of(worse, worse), 5, 1, 0}, false},
		"a report never comes":      {Ballot{own, of(worse, worse), 5, 1, patience}, true},
		"a rival may yet agree":     {Ballot{own, of(worse, worse, voter(11, 1, hears)), 5, 0, 0}, false},
		"a rival keeps disagreeing": {Ballot{own, of(worse, worse, voter(11, 1, hears)), 5, 0, patience}, true},
	} {
		if got := test.ShouldStand(); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestShouldTakeOver(t *testing.T) {
	own, candidate := Voter{Term: 6, Last: 10, MayStand: true}, Voter{Term: 6, Last: 9, Doubts: true}
	for name, test := range map[string]struct {
		own    Voter
		others []Voter
		voters int
		want   bool
	}{
		"the candidate is behind":   {own, []Voter{candidate}, 3, true},
		"the candidate can win":     {own, []Voter{{Term: 6, Last: 10, Doubts: true}}, 3, false},
		"the candidate has won":     {own, []Voter{{Term: 6, Last: 9}}, 3, false},
		"a report from before":      {own, []Voter{{Term: 5, Last: 9, Doubts: true}}, 3, false},
		"a later election":          {own, []Voter{{Term: 7, Last: 9, Doubts: true}}, 3, false},
		"unfit":                     {Voter{Term: 6, Last: 10}, []Voter{candidate}, 3, false},
		"two of five":               {own, []Voter{candidate}, 5, false},
		"three of five":             {own, []Voter{candidate, candidate}, 5, true},
		"another would do the same": {own, []Voter{candidate, candidate, {Term: 6, Last: 10, Doubts: true}}, 5, false},
	} {
		if got := (Ballot{Own: test.own, Others: test.others, Voters: test.voters}).ShouldTakeOver(); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
