package shard

import (
	"testing"
	"time"
	"unicode"
)

// A lease expires across a suspend, which only the wall clock shows, and even if the wall clock is set back.
func TestLeaseExpiry(t *testing.T) {
	asked := time.Now()
	h := &HeldLease{Since: asked}
	asleep := &HeldLease{Since: asked.Round(0).Add(-time.Minute)} // without a monotonic reading, the wall clock counts
	for name, test := range map[string]struct {
		lease *HeldLease
		at    time.Time
		lasts bool
	}{
		"none":        {nil, asked, false},
		"just given":  {h, asked, true},
		"to its end":  {h, asked.Add(HolderLeaseDuration - 1), true},
		"over":        {h, asked.Add(HolderLeaseDuration), false},
		"after sleep": {asleep, asked, false},
	} {
		if test.lease.ValidAt(test.at) != test.lasts {
			t.Errorf("%s: lasts is %v", name, !test.lasts)
		}
	}
}

// A holder that does not keep up loses the lease, for longer each time.
func TestSlowHolderIsSuspended(t *testing.T) {
	at, now := &leaseGrant{NextSuspension: leaseSuspension}, time.Now()
	ask := func(after time.Duration, has, all uint64) bool {
		now = now.Add(after)
		given := at.keepsUp(has, all, now)
		if given {
			at.Until = now.Add(LeaderLeaseDuration)
		}
		return given
	}
	for i, step := range []struct {
		after    time.Duration
		has, all uint64
		given    bool
	}{
		{0, 0, 5, false},                               // match index unknown
		{0, 5, 5, true},                                // caught up
		{LeaseRenewalAge, 5, 9, true},                  // slightly behind
		{LeaseRenewalAge, 7, 19, true},                 // making progress
		{LeaseRenewalAge, 7, 20, true},                 // brief pause
		{2 * leaseSlow, 7, 20, false},                  // stuck
		{leaseSuspension - 1, 20, 20, false},           // suspended
		{time.Second, 20, 20, true},                    // reinstated
		{LeaseRenewalAge, 20, 30, true},                // behind again
		{2 * leaseSlow, 20, 30, false},                 // stuck once more
		{leaseSuspension + 1, 30, 30, false},           // suspended for longer
		{leaseSuspension, 30, 30, true},                // reinstated
		{time.Hour, 30, 31, true},                      // idle for long, and the last entry is new
		{LeaseRenewalAge, 31, 33 + leaseBehind, false}, // far behind
	} {
		if given := ask(step.after, step.has, step.all); given != step.given {
			t.Fatalf("step %d: given is %v", i, given)
		}
	}
}

// A holder that rarely renews is not considered stuck because it lacks a brand-new entry.
func TestInfrequentRenewalsKeepTheLease(t *testing.T) {
	now := time.Now()
	at := &leaseGrant{NextSuspension: leaseSuspension, asked: now, Until: now.Add(LeaderLeaseDuration)}
	at.keepsUp(5, 5, now)
	now = now.Add(RefreshInterval)
	at.time(5, 6, now.Add(-time.Millisecond))
	if !at.keepsUp(5, 6, now) {
		t.Error("it lost its lease for an entry of a millisecond ago")
	}
	at.time(5, 7, now.Add(leaseSlow))
	if at.keepsUp(5, 7, now.Add(leaseSlow)) {
		t.Error("it is stuck and keeps its lease")
	}
}

// Each letter is an entry that the server has immediately (h), after a round trip (f) or late (l). A capital means that
// the server is then slow.
func TestLateness(t *testing.T) {
	const roundTrip = 70 * time.Millisecond
	for name, entries := range map[string]string{
		"far":             "ffffffff",
		"late at times":   "llflfflhlf",
		"slow":            "lllLLL",
		"mostly slow":     "llfllflL",
		"recovers":        "lllLLLFHFff",
		"does not, quite": "lllLFFLFFLL",
	} {
		l, now := lateness{allowed: roundTrip + lateSlack}, time.Now()
		for i, entry := range entries {
			index := uint64(i + 1)
			switch unicode.ToLower(entry) {
			case 'h':
				l.begin(index, index, now)
			case 'l':
				l.begin(index-1, index, now)
				l.end(index-1, now) // a heartbeat response
				now = now.Add(roundTrip + lateSlack + 1)
				l.end(index, now)
			default:
				l.begin(index-1, index, now)
				now = now.Add(roundTrip)
				l.end(index, now)
			}
			l.begin(index, index, now) // an entry is sampled only once
			if l.isSlow(now) != unicode.IsUpper(entry) {
				t.Errorf("%s: after entry %d slow is %v", name, index, l.isSlow(now))
			}
		}
		if l.isSlow(now.Add(leaseSuspension)) {
			t.Errorf("%s: it is slow for good", name)
		}
	}
}
