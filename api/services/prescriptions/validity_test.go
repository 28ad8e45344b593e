package prescriptions

import (
	"errors"
	"testing"
	"time"

	"vertebra/api/fhir/calendar"
)

func instant(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text)
	return must(t, at, err).UTC()
}

// validFor sets an order's last day to that many days after its first.
func validFor(o *Order, days int) *Order {
	last := calendar.DayOf(o.Written).AddDays(days)
	o.End = LastValidInstant(last, last.Start())
	return o
}

func TestHeldIssueOutlivesTheValidityPeriod(t *testing.T) {
	for _, returned := range []bool{false, true} {
		s := newFakeShards(t)
		o := validFor(repeats(1, 3, s.now), 10)
		release := s.give(o)
		s.pass(30 * day)
		s.want(o.ID, "*0002(0008 0008) 9000(0007 0007) 9000(0007 0007)")
		if returned {
			must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient}, none))
			s.want(o.ID, "0004(0006 0006) 0004(0006 0006) *0004(0006 0006)")
		} else {
			must2(t)(s.service().Notify(background, s.notice(o, release, Dispensed, ItemDispensed, ItemDispensed), none))
			s.want(o.ID, "0006(0001 0001) 0004(0006 0006) *0004(0006 0006)")
		}
		if completed := s.held(o.ID).Issues[2].Completed; !completed.Equal(s.now) {
			t.Errorf("expired at %s, want %s", completed, s.now)
		}
	}
}

func TestValidityThatEndedBeforeTheOrderHasNoEffect(t *testing.T) {
	s := newFakeShards(t)
	o := validFor(acute(1, s.now), -1)
	must2(t)(s.service().Order(background, o, none))
	s.pass(100 * day)
	s.release(o.ID, pharmacy)
}

func TestDeadlinesAreBritish(t *testing.T) {
	for _, c := range []struct{ name, at, secondIssue, expiry, amendments string }{
		{"summer midnight", "2026-06-30T23:20:00Z", "2026-07-21T23:00:00Z", "2027-01-01T00:20:00Z", "2026-08-05T23:00:00Z"},
		{"into summer time", "2026-03-08T12:00:00Z", "2026-03-29T00:00:00Z", "2026-09-08T11:00:00Z", "2026-04-05T23:00:00Z"},
		{"clocks go forward", "2026-03-29T23:30:00Z", "2026-04-19T23:00:00Z", "2026-09-29T23:30:00Z", "2026-04-05T23:00:00Z"},
		{"clocks go back", "2026-10-24T23:30:00Z", "2026-11-15T00:00:00Z", "2027-04-24T23:30:00Z", "2026-11-06T00:00:00Z"},
		{"on 29 February", "2028-02-29T12:00:00Z", "2028-03-21T00:00:00Z", "2028-08-29T11:00:00Z", "2028-03-06T00:00:00Z"},
		{"to 29 February", "2027-08-30T23:30:00Z", "2027-09-20T23:00:00Z", "2028-02-29T00:30:00Z", "2027-09-05T23:00:00Z"},
		{"to 28 February", "2026-08-31T09:00:00Z", "2026-09-20T23:00:00Z", "2027-02-28T10:00:00Z", "2026-09-05T23:00:00Z"},
	} {
		p := repeats(1, 2, instant(t, c.at)).prescription()
		p.Issues[0].Status = ToBeDispensed
		if got := p.releaseDate(1); !got.Equal(instant(t, c.secondIssue)) {
			t.Errorf("%s: the second issue starts at %s", c.name, got)
		}
		if got := p.expiry(0); !got.Equal(instant(t, c.expiry)) {
			t.Errorf("%s: the first issue expires at %s", c.name, got)
		}
		claimed := Issue{Status: Claimed, Claims: []AcceptedClaim{{"CLAIM", p.Written}}}
		amendment, closed := &Claim{Replaces: "CLAIM"}, instant(t, c.amendments)
		early, late := claimed.claimable(amendment, closed.Add(-time.Second)), claimed.claimable(amendment, closed)
		if early != nil || !errors.Is(late, AmendTooLate) {
			t.Errorf("%s: amendments around %s get %v and %v", c.name, closed, early, late)
		}
	}
}
