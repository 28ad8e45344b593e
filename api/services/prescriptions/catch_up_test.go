package prescriptions

import (
	"testing"
	"time"

	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// storeAsBefore gives a stored prescription the form that release 0.4 gave it. Its timer ignores the validity period.
func (s *fakeShards) storeAsBefore(id ID, change func(*Prescription)) {
	s.t.Helper()
	p := s.held(id)
	change(p)
	s.run(func(tx *txn.Tx) error {
		p.save(tx)
		return nil
	})
	p.End = time.Time{}
	s.Due[id.key(patient)], _ = p.nextDue()
}

// run applies a transaction function, which may be nil, and reports whether it wrote anything.
func (s *fakeShards) run(fn txn.Func) bool {
	s.t.Helper()
	if fn == nil {
		return false
	}
	m, err := txn.Run(s, patient, fn)
	if m = must(s.t, m, err); !m.IsZero() {
		s.apply(&m, patient)
	}
	return !m.IsZero()
}

// backfill runs BackfillTimers for a prescription whose order has the given end.
func (s *fakeShards) backfill(id ID, end time.Time) bool {
	return s.run(BackfillTimers(s.Records[id.key(patient)], func([]byte) time.Time { return end }))
}

// wantShown checks the state that the trackers show.
func (s *fakeShards) wantShown(id ID, state string) {
	s.t.Helper()
	err := s.service().View(background, id, "", func(_ record.Reader, p *Prescription) error {
		if got := p.state(); got != state || audit(p) != nil {
			s.t.Errorf("shown as %s, want %s: %v", got, state, audit(p))
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// reopen withdraws a notification and returns its issue.
func (s *fakeShards) reopen(n *Notification) {
	s.t.Helper()
	withdrawal := &Withdraw{Message: testID(0x701), ID: n.ID, Person: patient, Notification: n.Message}
	must2(s.t)(s.service().Withdraw(background, withdrawal, none))
	back := &Return{Message: testID(0x702), ID: n.ID, Person: patient, Release: n.Release}
	must2(s.t)(s.service().Return(background, back, none))
}

// dispenseRepeat orders two issues, and dispenses the first.
func (s *fakeShards) dispenseRepeat() (*Order, *Notification) {
	o := repeats(1, 2, s.now)
	n := s.notice(o, s.give(o), Dispensed, ItemDispensed, ItemDispensed)
	must2(s.t)(s.service().Notify(background, n, none))
	return o, n
}

func TestReopenedIssueCarriesTheCancellation(t *testing.T) {
	for _, storedBefore := range []bool{false, true} {
		s := newFakeShards(t)
		o, n := s.dispenseRepeat()
		must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
		if storedBefore {
			s.storeAsBefore(o.ID, func(p *Prescription) { p.Issues[0].Items[0].Cancellation = Cancellation{} })
		}
		s.reopen(n)
		s.release(o.ID, corner)
		s.want(o.ID, "*0002(0005 0008) 9000(0005 0007)")
		if len(s.events) != 1 {
			t.Errorf("the prescriber receives %d further responses", len(s.events))
		}
	}
}

// Release 0.4 may already have made a cancelled item available again.
func TestRevivedItemIsCancelledAgain(t *testing.T) {
	revived := func(released bool) (*fakeShards, ID) {
		s := newFakeShards(t)
		o, n := s.dispenseRepeat()
		s.reopen(n)
		if released {
			s.release(o.ID, corner)
		}
		s.storeAsBefore(o.ID, func(p *Prescription) {
			d := p.begin(EventCancel, "CANCEL", doctor, 1, s.now)
			d.cancelIn(1, 0, Cancellation{Message: "CANCEL", By: doctor, At: s.now})
			must(t, 0, d.log())
		})
		return s, o.ID
	}
	s, id := revived(false)
	s.wantShown(id, "*0001(0005 0007) 9000(0005 0007)")
	s.release(id, corner)
	s.want(id, "*0002(0005 0008) 9000(0005 0007)")

	s, id = revived(false)
	if !s.backfill(id, time.Time{}) || s.backfill(id, time.Time{}) {
		t.Error("the backfill must write exactly once")
	}
	s.want(id, "*0001(0005 0007) 9000(0005 0007)")

	s, id = revived(true)
	s.backfill(id, time.Time{})
	if !s.held(id).Issues[0].Items[0].Pending() {
		t.Error("the item is not marked at the pharmacy that has it")
	}
}

// R-0006 also reports an item as cancelled, when only the pharmacy had said so.
func TestItemThatThePharmacyCancelledStaysCancelled(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	n := s.notice(o, s.give(o), Dispensed, ItemCancelled, ItemDispensed)
	must2(t)(s.service().Notify(background, n, none))
	for item, want := range []CancelCode{CodeAlreadyCancelled, CodeDispensed} {
		if got := must2(t)(s.service().Cancel(background, s.cancels(o, item, doctor), none)); got.CancelCode != want {
			t.Errorf("item %d: %s", item, got.CancelCode.Code())
		}
	}
	s.reopen(n)
	s.want(o.ID, "*0001(0005 0007)")
}

func TestStoredEndOfValidityTakesEffect(t *testing.T) {
	for _, c := range []struct {
		end, until string
		// estimated is the expiry before the backfill, if that differs.
		estimated string
	}{
		{end: "2026-03-20T00:00:00Z", until: "2026-03-21T00:00:00Z"},
		{end: "2026-07-10T00:00:00Z", until: "2026-07-10T23:00:00Z"},
		{end: "2026-07-10T23:59:59Z", until: "2026-07-11T00:00:00Z"},
		{end: "2026-07-10T23:59:59+01:00", until: "2026-07-10T23:00:00Z"},
		{end: "2026-07-10T00:00:00+01:00", until: "2026-07-10T23:00:00Z"},
		{end: "2026-07-10T23:30:00Z", until: "2026-07-10T23:30:01Z", estimated: "2026-07-11T23:00:00Z"},
	} {
		for _, backfilled := range []bool{false, true} {
			s := newFakeShards(t)
			o := acute(1, s.now)
			must2(t)(s.service().Order(background, o, none))
			end, until := instant(t, c.end), instant(t, c.until)
			s.storeAsBefore(o.ID, func(p *Prescription) { p.End = end })
			if backfilled {
				written, _ := calendar.ParseDay(c.end[:len(time.DateOnly)])
				s.backfill(o.ID, LastValidInstant(written, end))
			} else if c.estimated != "" {
				until = instant(t, c.estimated)
			}
			s.pass(until.Sub(s.now) - time.Second)
			s.wantShown(o.ID, "*0001(0007 0007)")
			s.pass(time.Second)
			s.wantShown(o.ID, "*0004(0006 0006)")
			_, err := s.service().Release(background, &Release{ID: o.ID, By: pharmacy, Response: "late"}, none)
			refused(t, err, IsExpired)
			if stored := s.held(o.ID).Issues[0].Status; (stored == Expired) != backfilled {
				t.Errorf("%s, backfilled %t: stored as %s", c.end, backfilled, stored)
			}
		}
	}
}

// Prescriptions that have expired without a timer must not hide the others from their pharmacy for good.
func TestNominatedReleaseGetsPastOverdueExpiries(t *testing.T) {
	s := newFakeShards(t)
	for i := range maxPlanned {
		o := acute(i+1, s.now)
		must2(t)(s.service().Order(background, o, none))
		s.storeAsBefore(o.ID, func(p *Prescription) { p.End = s.now })
	}
	s.pass(2 * day)
	valid := acute(maxPlanned+1, s.now)
	must2(t)(s.service().Order(background, valid, none))
	for poll := range 2 {
		_, _ = s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x700 + poll))})
	}
	s.want(valid.ID, "*0002(0008 0008)")
	s.want(newID(1), "*0004(0006 0006)")
}

// A timer that was computed in UTC can be an hour early or late.
func TestTimerInUTCStillWorks(t *testing.T) {
	for _, shift := range []time.Duration{-time.Hour, time.Hour} {
		s := newFakeShards(t)
		o, _ := s.dispenseRepeat()
		due := s.Due[o.ID.key(patient)]
		s.Due[o.ID.key(patient)] = due.Add(shift)
		s.pass(due.Sub(s.now) - time.Second)
		s.wantShown(o.ID, "0006(0001 0001) *0000(0007 0007)")
		s.pass(time.Second)
		s.wantShown(o.ID, "0006(0001 0001) *0001(0007 0007)")
		s.pass(time.Hour)
		s.want(o.ID, "0006(0001 0001) *0001(0007 0007)")
	}
}

func TestInstalmentsHaveTheirOwnDates(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	release, first := s.give(o), s.now
	sent := map[string][]NotifiedItem{}
	for _, second := range []bool{true, false} {
		n := s.notice(o, release, Active, ItemPartial, ItemPartial)
		n.Items[0].Positive, n.Items[1].Positive, n.Items[1].Zero = true, second, !second
		n.Body, sent[string(n.Message)] = []byte(n.Message), n.Items
		must2(t)(s.service().Notify(background, n, none))
		s.pass(7 * day)
	}
	check := func(p *Prescription) {
		t.Helper()
		if items := p.Issues[0].Items; !items[0].Dispensed.Equal(first.Add(7*day)) || !items[1].Dispensed.Equal(first) {
			t.Errorf("last dispensed on %s and %s", items[0].Dispensed, items[1].Dispensed)
		}
	}
	check(s.held(o.ID))

	s.storeAsBefore(o.ID, func(p *Prescription) { p.Issues[0].Items[0].Dispensed = first })
	p := s.held(o.ID)
	must(t, 0, p.DateInstalments(s, func(body []byte) []NotifiedItem { return sent[string(body)] }))
	check(p)
}
