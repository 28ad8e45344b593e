package control

import (
	"testing"
	"time"
	"vertebra/cluster/shard"
)

// offClock is a clock with a fixed error.
type offClock struct {
	shard.SystemClock
	by time.Duration
}

func (c offClock) Now() time.Time { return time.Now().Add(c.by) }

// A node that is ahead of a majority uses their time. A node that is behind keeps its own, because lateness does no
// lasting harm and the others may all be wrong.
func TestClockSkewCorrection(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		name      string
		others    []time.Duration // errors of the peers' clocks; off is the local error
		off       time.Duration
		want      time.Duration // error of the cluster time
		wantAhead time.Duration
	}{
		{"nobody can say", nil, day, day, 0},
		{"all agree", []time.Duration{0, 0}, 0, 0, 0},
		{"a little ahead", []time.Duration{0, 0}, time.Minute, time.Minute, time.Minute},
		{"a day ahead", []time.Duration{0, 0}, day, 0, day},
		{"a day behind", []time.Duration{0, 0}, -day, -day, -day},
		{"one of two others is ahead", []time.Duration{0, day}, 0, 0, 0},
		{"one of two others is behind", []time.Duration{-day, 0}, 0, 0, 0},
		{"two days ahead of one, a day of another", []time.Duration{-day, 0}, day, 0, day},
		{"ahead of the only other", []time.Duration{0}, day, 0, day},
		{"behind the only other", []time.Duration{day}, 0, 0, -day},
		{"half of four are ahead: this one", []time.Duration{0, 0, day}, day, 0, day},
		{"half of four are ahead: not this one", []time.Duration{0, day, day}, 0, 0, -day},
		{"two of four others are behind", []time.Duration{-day, 0, 0, -day}, 0, 0, 0},
		{"two of four others are ahead", []time.Duration{day, 0, 0, day}, 0, 0, 0},
	} {
		clock := shard.ClusterClock{Base: offClock{by: test.off}}
		asked := clock.Base.Now()
		var shown []time.Time
		for _, off := range test.others {
			shown = append(shown, asked.Round(0).Add(off-test.off))
		}
		clock.ObservePeers(summarize(asked, shown))
		now := clock.Now()
		if off := time.Until(now.Round(0)).Round(time.Minute); off != test.want {
			t.Errorf("%s: off by %v, want %v", test.name, off, test.want)
		}
		if ahead := clock.Peers().Ahead(clock.Base.Now()).Round(time.Minute); ahead != test.wantAhead {
			t.Errorf("%s: ahead by %v, want %v", test.name, ahead, test.wantAhead)
		}
	}
}
