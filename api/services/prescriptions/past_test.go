package prescriptions

import (
	"slices"
	"testing"
	"time"
)

// The log must reproduce every state that a repeat prescription has had.
func TestItemStatusesAt(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	seen := map[time.Time][]ItemStatus{s.now.Add(-time.Second): nil}
	observeFor := func(d time.Duration) {
		for _, item := range s.held(o.ID).CurrentIssue().Items {
			seen[s.now] = append(seen[s.now], item.Status)
		}
		s.pass(d)
	}
	release := s.give(o)
	observeFor(day)
	first := s.notice(o, release, Dispensed, ItemDispensed, ItemNotDispensed)
	must2(t)(s.service().Notify(background, first, none))
	observeFor(day)
	withdrawal := &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: first.Message, Issue: 1}
	must2(t)(s.service().Withdraw(background, withdrawal, none))
	observeFor(day)
	must2(t)(s.service().Notify(background, s.notice(o, release, Dispensed, ItemDispensed, ItemDispensed), none))
	observeFor(day)
	must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
	observeFor(370 * day)
	observeFor(day)
	p := s.held(o.ID)
	p.Deleted, seen[s.now] = s.now, seen[s.now.Add(-day)] // deletion only hides it from the trackers
	for at, want := range seen {
		if got := p.ItemStatusesAt(at); !slices.Equal(got, want) {
			t.Errorf("at %v: got %v, want %v", at, got, want)
		}
	}
}

func TestAClinicalReasonOutweighsADeduction(t *testing.T) {
	for _, reasons := range [][]string{{"0009", "0002"}, {"0002", "0009"}} {
		s := newFakeShards(t)
		o := repeats(1, 3, s.now)
		s.give(o)
		for _, reason := range reasons {
			c := s.cancels(o, 0, doctor)
			c.Reason = reason
			must2(t)(s.service().Cancel(background, c, none))
			s.pass(day)
		}
		p := s.held(o.ID)
		if then, now := p.CancelReasonAt(o.Written, 0), p.CancelReasonAt(time.Time{}, 0); then != reasons[0] || now != "0002" {
			t.Errorf("%q: first %q, then %q", reasons, then, now)
		}
	}
}
