package shard

import (
	"testing"
	"time"
	"unicode"

	"vertebra/consensus"
	"vertebra/storage/record"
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

// When in doubt, the tracker reports the newer entry.
func TestSlotTracker(t *testing.T) {
	slots := SlotRange{Low: 10, High: 19}
	touched := newSlotTracker(slots)
	expect := func(what string, of10, of11, last uint64) {
		t.Helper()
		if a, b, c := touched.Newest(10), touched.Newest(11), touched.last.Load(); a != of10 || b != of11 || c != last {
			t.Errorf("%s: %d %d %d, want %d %d %d", what, a, b, c, of10, of11, last)
		}
	}
	hooks := touched.Hooks()
	hooks.OnOpen(5)
	expect("the log was opened", 5, 5, 5)
	hooks.OnStore(6, consensus.Footprint{Hashes: []uint64{10}})
	hooks.OnStore(7, consensus.Footprint{Hashes: []uint64{12, 11}})
	expect("written", 6, 7, 7)
	hooks.OnTruncate(7)
	expect("taken back", 6, 6, 6)
	hooks.OnStore(7, consensus.Footprint{Whole: true})
	expect("everything", 7, 7, 7)
	hooks.OnStore(8, consensus.Footprint{Hashes: []uint64{0xfeedbeef}})
	expect("what an earlier build noted", 8, 8, 8)
	hooks.OnStore(9, consensus.Footprint{})
	expect("a marker", 8, 8, 9)
	for _, slot := range []record.Slot{wholeShard, 0, 20} {
		if newest := touched.Newest(slot); newest != 9 {
			t.Errorf("slot %d: %d", slot, newest)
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

func TestLeaseDemand(t *testing.T) {
	// A phase gives the numbers of reads, writes and audit blocks per tick.
	type phase struct{ ticks, reads, writes, blocks int }
	const second = int(time.Second / LeaseRenewalAge)
	busy := phase{second, 1000, 0, 0}
	for name, test := range map[string]struct {
		phases      []phase
		leads, pays bool
	}{
		"not read":                  {[]phase{{second, 0, 0, 0}}, false, false},
		"read once":                 {[]phase{{1, 1, 0, 0}, {4 * second, 0, 0, 0}}, false, true},
		"read once, long ago":       {[]phase{{1, 1, 0, 0}, {6 * second, 0, 0, 0}}, false, false},
		"a pause":                   {[]phase{busy, {15 * second, 0, 0, 0}}, false, true},
		"no longer read":            {[]phase{busy, {21 * second, 0, 0, 0}}, false, false},
		"mostly read":               {[]phase{{second, 2000, 1000, 0}}, false, true},
		"mostly written":            {[]phase{busy, {second, 1000, 2000, 0}}, false, false},
		"each read for a write":     {[]phase{busy, {5 * second, 1, 1, 0}}, false, false},
		"a few writes after reads":  {[]phase{busy, {7, 0, 1, 0}}, false, false},
		"a few reads after writes":  {[]phase{{second, 0, 1000, 0}, {9, 1, 0, 0}}, false, true},
		"the audit log is written":  {[]phase{{second, 1, 0, 3}}, false, true},
		"the leader, while written": {[]phase{{second, 1, 1000, 0}}, true, true},
	} {
		var d leaseDemand
		uptime, pays := time.Hour, false
		for _, p := range test.phases {
			for range p.ticks {
				d.reads.Add(int64(p.reads))
				for i := range p.writes + p.blocks {
					key := record.Key{Table: record.Demographics}
					if i < p.blocks {
						key.Table = record.AuditBlocks
					}
					d.countWrite(&record.Mutation{Writes: []record.Write{{Key: key}}})
				}
				uptime += LeaseRenewalAge
				pays = d.pays(uptime, test.leads)
			}
		}
		if pays != test.pays {
			t.Errorf("%s: pays is %v", name, pays)
		}
	}
}
