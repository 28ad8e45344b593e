package consensus

import (
	"testing"
	"time"
)

func TestSendPolicy(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		name string
		// Earlier entries took quick, and then slow for 15 entries if that is set.
		quick, slow, sync time.Duration
		// If set, ping is the round trip to a majority, and marker the time of a new term's first entry.
		ping, marker time.Duration
		large        bool
		want         int // entries for 20 proposals
	}{
		{name: "nothing is known", want: 1},
		{name: "near", quick: 4 * ms, want: 1},
		{name: "near, large entries", quick: 4 * ms, large: true, want: 1},
		{name: "near, busy", quick: ms, slow: 25 * ms, large: true, want: 1},
		{name: "near, always busy", quick: 50 * ms, ping: ms, want: 1},
		{name: "near, slow disk", quick: 22 * ms, sync: 10 * ms, want: 1},
		{name: "far", quick: 22 * ms, sync: ms / 2, ping: 20 * ms, want: maxInFlight},
		{name: "less far", quick: 8 * ms, want: 8},
		{name: "far, slow disk", quick: 26 * ms, sync: 3 * ms, want: 6},
		{name: "far, disk slower than the network", quick: 80 * ms, sync: 30 * ms, want: 1},
		{name: "far, jitter", quick: 20 * ms, slow: 22 * ms, want: maxInFlight},
		{name: "far, busy", quick: 20 * ms, slow: 38 * ms, want: 3},
		{name: "far, flooded", quick: 20 * ms, slow: 70 * ms, want: 1},
		{name: "far, flooded, large entries", quick: 20 * ms, slow: 70 * ms, large: true, want: maxInFlight},
		{name: "the nearer voter is lost", quick: 20 * ms, slow: 70 * ms, ping: 70 * ms, want: maxInFlight},
		{name: "a new term is farther", quick: ms, marker: 70 * ms, want: maxInFlight},
	} {
		var p sendPolicy
		p.noteSync(test.sync)
		p.noteSent()
		p.noteResult(test.quick)
		for range 15 {
			p.noteSent()
			p.noteResult(max(test.quick, test.slow))
		}
		p.noteMajority(test.ping, test.ping > 0)
		if test.marker > 0 {
			p.noteTerm(test.marker)
		}
		if p.sends(0, test.large) || !p.sends(1, false) {
			t.Errorf("%s: an idle group must send its first proposal, and no empty entry", test.name)
		}
		queued := 0
		for range 20 {
			queued++
			if p.sends(queued, test.large) {
				p.noteSent()
				queued = 0
			}
		}
		if p.inFlight != test.want {
			t.Errorf("%s: %d entries are in flight, want %d", test.name, p.inFlight, test.want)
		}
	}
}
