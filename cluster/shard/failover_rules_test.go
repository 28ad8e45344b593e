package shard

import (
	"testing"
	"time"

	"vertebra/consensus/transport"
)

func TestOverdue(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		contact                  transport.Contact
		attentive, timeout, want time.Duration
	}{
		"a pause between heartbeats": {transport.Contact{Silence: 340 * ms}, time.Hour, 0, -10 * ms},
		"silent":                     {transport.Contact{Silence: 360 * ms}, time.Hour, 600 * ms, 10 * ms},
		"distant":                    {transport.Contact{Silence: 360 * ms, RoundTrip: 70 * ms}, time.Hour, 0, -60 * ms},
		"busy":                       {transport.Contact{Silence: 500 * ms, Jitter: 50 * ms}, time.Hour, 0, -50 * ms},
		"this node was paused":       {transport.Contact{Silence: time.Second}, 20 * ms, 0, -330 * ms},
		"a long election timeout":    {transport.Contact{Silence: 600 * ms}, time.Hour, 1200 * ms, -100 * ms},
		"a short election timeout":   {transport.Contact{Silence: 300 * ms}, time.Hour, 50 * ms, -50 * ms},
		"reconnecting":               {transport.Contact{Broken: 200 * ms, RoundTrip: 40 * ms}, time.Hour, 0, -20 * ms},
		"killed while busy":          {transport.Contact{Broken: 110 * ms, Jitter: time.Second}, 0, 0, 10 * ms},
	} {
		test.contact.Known = true
		if got := overdue(test.contact, test.attentive, test.timeout); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
	if overdue(transport.Contact{}, time.Hour, 0) <= incidentTime {
		t.Error("a peer that was never connected starts an incident")
	}
}

func TestShouldStand(t *testing.T) {
	voter := func(last, rank uint64, changes ...func(*voterState)) voterState {
		v := voterState{replicaReport{Term: 5, Last: last, MayStand: true}, true, rank}
		for _, change := range changes {
			change(&v)
		}
		return v
	}
	hears := func(v *voterState) { v.doubts = false }
	unfit := func(v *voterState) { v.MayStand = false }
	inTerm := func(term uint64) func(*voterState) { return func(v *voterState) { v.Term = term } }
	own, worse := voter(10, 5), voter(9, 9)
	of := func(others ...voterState) []voterState { return others }
	for name, test := range map[string]struct {
		ballot
		want bool
	}{
		"the longest log":           {ballot{own, of(worse), 3, 0, 0}, true},
		"before the limit":          {ballot{own, of(worse), 3, 0, -1}, false},
		"a shorter log":             {ballot{own, of(voter(11, 1)), 3, 0, 0}, false},
		"the higher rank":           {ballot{own, of(voter(10, 4)), 3, 0, 0}, true},
		"the lower rank":            {ballot{own, of(voter(10, 6)), 3, 0, time.Second}, false},
		"an unfit rival":            {ballot{own, of(voter(10, 6, unfit)), 3, 0, 0}, true},
		"an unfit longer log":       {ballot{own, of(voter(11, 6, unfit)), 3, 0, 0}, false},
		"unfit itself":              {ballot{voter(10, 5, unfit), of(worse), 3, 0, 0}, false},
		"alone":                     {ballot{own, nil, 3, 0, time.Second}, false},
		"the other hears":           {ballot{own, of(voter(9, 1, hears)), 3, 0, time.Second}, false},
		"an earlier term":           {ballot{own, of(voter(9, 1, inTerm(4))), 3, 0, 0}, false},
		"a later term":              {ballot{own, of(worse, worse, voter(9, 1, inTerm(6))), 5, 0, 0}, false},
		"two of four":               {ballot{own, of(worse), 4, 0, 0}, false},
		"three of five":             {ballot{own, of(worse, worse), 5, 0, 0}, true},
		"a report is awaited":       {ballot{own, of(worse, worse), 5, 1, 0}, false},
		"a report never comes":      {ballot{own, of(worse, worse), 5, 1, rivalPatience}, true},
		"a rival may yet agree":     {ballot{own, of(worse, worse, voter(11, 1, hears)), 5, 0, 0}, false},
		"a rival keeps disagreeing": {ballot{own, of(worse, worse, voter(11, 1, hears)), 5, 0, rivalPatience}, true},
	} {
		if got := test.shouldStand(); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
