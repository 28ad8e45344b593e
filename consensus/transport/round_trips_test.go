package transport

import "testing"

func TestShortestRoundTripExpires(t *testing.T) {
	var r roundTrips
	r.add(10)
	for ping := range recentPings {
		if got := r.shortest.Load(); got != 10 {
			t.Fatalf("after %d slow pings, the shortest is %d, want 10", ping, got)
		}
		r.add(1000)
	}
	if got := r.shortest.Load(); got != 1000 {
		t.Errorf("after only slow pings, the shortest is %d, want 1000", got)
	}
}
