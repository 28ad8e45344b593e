package lease

import (
	"testing"
	"time"
)

// A lease expires across a suspend, which only the wall clock shows, and even if the wall clock is set back.
func TestLeaseExpiry(t *testing.T) {
	asked := time.Now()
	h := &Held{Since: asked}
	asleep := &Held{Since: asked.Round(0).Add(-time.Minute)} // without a monotonic reading, the wall clock counts
	for name, test := range map[string]struct {
		lease *Held
		at    time.Time
		lasts bool
	}{
		"none":        {nil, asked, false},
		"just given":  {h, asked, true},
		"to its end":  {h, asked.Add(HolderDuration - 1), true},
		"over":        {h, asked.Add(HolderDuration), false},
		"after sleep": {asleep, asked, false},
	} {
		if test.lease.ValidAt(test.at) != test.lasts {
			t.Errorf("%s: lasts is %v", name, !test.lasts)
		}
	}
}

func TestLeaderLeaseEndsWithItsTerm(t *testing.T) {
	held := Held{Term: 3}
	for tenure, want := range map[Tenure]bool{
		{Leading: true, Term: 3}: true,
		{Leading: true, Term: 5}: false,
		{Term: 3}:                false,
	} {
		if _, reads := tenure.ReadIndex(3); held.Confirms(tenure) != want || reads != want {
			t.Errorf("%+v: a lease of term 3 counts: %v; a confirmation: %v", tenure, held.Confirms(tenure), reads)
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
}
