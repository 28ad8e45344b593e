package prescriptions

import (
	"context"
	"errors"
	"testing"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

func TestReleaseAndReturn(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	c := &Release{ID: o.ID, By: corner, Response: "8f8f8f8f-0000-4000-8000-000000000001", Owner: []byte(`{"owner":1}`), Agent: []byte(`{"agent":1}`)}
	got := must2(t)(s.service().Release(background, c, none))
	if string(got.Body) != string(o.Body) || got.Response != c.Response || got.Failed {
		t.Errorf("result %+v", got)
	}
	if again := must2(t)(s.service().Release(background, c, none)); !again.Replayed || string(again.Body) != string(o.Body) {
		t.Errorf("again: %+v", again)
	}
	var held *HeldError
	_, err := s.service().Release(background, &Release{ID: o.ID, By: pharmacy, Response: "other"}, none)
	if !errors.As(err, &held) || held.Holder.Organisation != "VNFKT" || string(held.Holder.Owner) != `{"owner":1}` || string(held.Holder.Agent) != `{"agent":1}` {
		t.Errorf("with another dispenser: %v %+v", err, held)
	}
	_, err = s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: "9999999387", Release: c.Response, Reason: "0003"}, none)
	refused(t, err, OtherPerson)
	must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: c.Response, Reason: "0003"}, none))
	s.want(o.ID, "*0001(0007 0007)")
	p := s.held(o.ID)
	if p.Nominated != "" || len(p.Nominations) != 1 || p.CurrentIssue().Release != "" {
		t.Errorf("nominated %q, formerly %v", p.Nominated, p.Nominations)
	}
	_, err = s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: "n"})
	refused(t, err, NoMore)
	s.release(o.ID, pharmacy)
	s.want(o.ID, "*0002(0008 0008)")
}

func TestFailedSignatureGoesBack(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	o.SignatureFails = true
	must2(t)(s.service().Order(background, o, none))
	c := &Release{ID: o.ID, By: corner, Response: "r"}
	if got := must2(t)(s.service().Release(background, c, none)); !got.Failed || string(got.Body) != string(o.Body) {
		t.Errorf("result %+v", got)
	}
	s.want(o.ID, "*0001(0007 0007)")
	if again := must2(t)(s.service().Release(background, c, none)); !again.Failed || !again.Replayed {
		t.Errorf("again %+v", again)
	}
	change := s.held(o.ID).Changes[1]
	if len(change.Steps) != 2 || change.Reason != ReasonSignature {
		t.Errorf("the log says %+v", change)
	}
}

func TestDispenseAmendAndWithdraw(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	first := s.notice(o, r, Active, ItemDispensed, ItemPartial)
	must2(t)(s.service().Notify(background, first, none))
	s.want(o.ID, "*0003(0001 0003)")
	s.now = s.now.Add(day)
	second := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
	must2(t)(s.service().Notify(background, second, none))
	s.want(o.ID, "*0006(0001 0001)")
	if items := s.held(o.ID).Issues[0].Items; !items[0].Dispensed.Equal(s.now.Add(-day)) || !items[1].Dispensed.Equal(s.now) {
		t.Errorf("dispensed %v, %v", items[0].Dispensed, items[1].Dispensed)
	}

	amended := s.notice(o, r, Dispensed, ItemDispensed, ItemNotDispensed)
	amended.Replaces = first.Message
	_, err := s.service().Notify(background, amended, none)
	refused(t, err, NotTheLast)
	amended.Replaces = second.Message
	must2(t)(s.service().Notify(background, amended, none))
	s.want(o.ID, "*0006(0001 0002)")

	for _, old := range []MessageID{first.Message, second.Message} {
		_, err := s.service().Withdraw(background, &Withdraw{Message: testID(5), ID: o.ID, Person: patient, Notification: old, Reason: "MU"}, none)
		refused(t, err, InvalidTransition)
	}
	w := &Withdraw{Message: testID(6), ID: o.ID, Person: patient, Notification: amended.Message, Reason: "MU"}
	must2(t)(s.service().Withdraw(background, w, none))
	s.want(o.ID, "*0003(0001 0003)")
	if again := must2(t)(s.service().Withdraw(background, w, none)); !again.Replayed {
		t.Error("a withdrawal has an effect twice")
	}
	must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(7), ID: o.ID, Person: patient, Notification: first.Message, Reason: "MU"}, none))
	s.want(o.ID, "*0002(0008 0008)")
	if again := must2(t)(s.service().Notify(background, first, none)); !again.Replayed {
		t.Error("a notification that was withdrawn comes back with its message")
	}
	s.want(o.ID, "*0002(0008 0008)")
}

// An amendment may correct an item that was notified as cancelled or expired by mistake, and
// no other.
func TestAmendmentCorrectsAnItem(t *testing.T) {
	for _, mistake := range []ItemStatus{ItemExpired, ItemCancelled} {
		s := newFakeShards(t)
		o := acute(1, s.now)
		must2(t)(s.service().Order(background, o, none))
		must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
		r := s.release(o.ID, pharmacy)
		first := s.notice(o, r, Active, ItemCancelled, ItemOwing)
		must2(t)(s.service().Notify(background, first, none))
		wrong := s.notice(o, r, NotDispensed, ItemCancelled, mistake)
		must2(t)(s.service().Notify(background, wrong, none))
		amended := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
		amended.Replaces = wrong.Message
		_, err := s.service().Notify(background, amended, none)
		refused(t, err, InvalidItemTransition)
		amended.Items[0].Status = ItemCancelled
		must2(t)(s.service().Notify(background, amended, none))
		s.want(o.ID, "*0006(0005 0001)")
	}
}

func TestNotificationMustFit(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	for name, n := range map[string]*Notification{
		"one item":     s.notice(o, r, Dispensed, ItemDispensed),
		"another item": {Message: testID(1), Items: []NotifiedItem{{ID: itemID(1), Status: ItemDispensed}, {ID: itemID(7), Status: ItemDispensed}}},
		"twice one":    {Message: testID(1), Items: []NotifiedItem{{ID: itemID(1), Status: ItemDispensed}, {ID: itemID(1), Status: ItemDispensed}}},
		"three":        {Message: testID(1), Items: []NotifiedItem{{ID: itemID(1)}, {ID: itemID(2)}, {ID: itemID(3)}}},
	} {
		n.ID, n.Person, n.Status = o.ID, patient, Dispensed
		if _, err := s.service().Notify(background, n, none); !errors.Is(err, ItemsDiffer) {
			t.Errorf("%s: %v", name, err)
		}
	}
	n := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
	n.ID = newID(99)
	_, err := s.service().Notify(background, n, none)
	refused(t, err, NotFound)
	s.want(o.ID, "*0002(0008 0008)")
}

func TestClaims(t *testing.T) {
	s := newFakeShards(t) // March 2nd
	o := acute(1, s.now)
	r := s.give(o)
	must2(t)(s.service().Notify(background, s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), none))
	var held *HeldError
	if _, err := s.service().Claim(background, &Claim{Message: testID(1), ID: o.ID, Person: patient, By: corner}, none); !errors.As(err, &held) {
		t.Errorf("a claim of another pharmacy: %v", err)
	}
	first := &Claim{Message: testID(1), ID: o.ID, Person: patient, By: pharmacy, Body: []byte(`{"claim":1}`)}
	must2(t)(s.service().Claim(background, first, none))
	s.want(o.ID, "*0008(0001 0001)")
	_, err := s.service().Claim(background, &Claim{Message: testID(2), ID: o.ID, Person: patient}, none)
	refused(t, err, NotClaimable)
	amended := &Claim{Message: testID(3), ID: o.ID, Person: patient, Replaces: testID(9)}
	_, err = s.service().Claim(background, amended, none)
	refused(t, err, NotTheLast)
	amended.Replaces = first.Message
	must2(t)(s.service().Claim(background, amended, none))
	last := &Claim{Message: testID(4), ID: o.ID, Person: patient, Replaces: amended.Message}
	s.now = time.Date(2026, 4, 5, 22, 59, 0, 0, time.UTC)
	must2(t)(s.service().Claim(background, last, none))
	if claims := s.held(o.ID).Issues[0].Claims; len(claims) != 3 {
		t.Errorf("%d claims are kept", len(claims))
	}
	s.now = time.Date(2026, 4, 5, 23, 0, 0, 0, time.UTC) // midnight in summer
	_, err = s.service().Claim(background, &Claim{Message: testID(5), ID: o.ID, Person: patient, Replaces: last.Message}, none)
	refused(t, err, AmendTooLate)
}

// An amended claim applies to the issue of the claim that it replaces, even if a later issue has been claimed.
func TestAmendedClaimOfAnEarlierIssue(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	for issue := range 2 {
		n := s.notice(o, s.give(o), Dispensed, ItemDispensed, ItemDispensed)
		must2(t)(s.service().Notify(background, n, none))
		must2(t)(s.service().Claim(background, &Claim{Message: testID(1 + issue), ID: o.ID, Person: patient}, none))
		s.pass(21 * 24 * time.Hour)
	}
	s.now = time.Date(2026, 4, 5, 12, 0, 0, 0, time.UTC)
	got := must2(t)(s.service().Claim(background, &Claim{Message: testID(3), ID: o.ID, Person: patient, Replaces: testID(1)}, none))
	if issues := s.held(o.ID).Issues; got.Issue != 1 || len(issues[0].Claims) != 2 || len(issues[1].Claims) != 1 {
		t.Errorf("issue %d has it: %v, %v", got.Issue, issues[0].Claims, issues[1].Claims)
	}
	for _, replaced := range []MessageID{testID(1), testID(9)} {
		_, err := s.service().Claim(background, &Claim{Message: testID(4), ID: o.ID, Person: patient, Replaces: replaced}, none)
		refused(t, err, NotTheLast)
	}
}

func TestCancelMarkedAndReturned(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	c := s.cancels(o, 0, doctor)
	got := must2(t)(s.service().Cancel(background, c, none))
	if got.CancelCode != CodeMarked || got.Holder.Organisation != "VNE51" || string(got.Holder.Owner) != `{"o":1}` {
		t.Errorf("result %+v", got)
	}
	if again := must2(t)(s.service().Cancel(background, c, none)); !again.Replayed || again.CancelCode != CodeMarked || again.Holder.Organisation != "VNE51" {
		t.Errorf("again %+v", again)
	}
	if got := must2(t)(s.service().Cancel(background, s.cancels(o, 0, otherDoctor), none)); got.CancelCode != CodeOtherPrescriber {
		t.Errorf("another prescriber: %s", got.CancelCode.Code())
	}
	if got := must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none)); got.CancelCode != CodeMarked {
		t.Errorf("the same again: %s", got.CancelCode.Code())
	}
	if !s.held(o.ID).Issues[0].Items[0].Pending() {
		t.Error("the item is not marked")
	}
	returned := &Return{Message: testID(2), ID: o.ID, Person: patient, Release: r, Reason: "0003"}
	for range 2 {
		if got := must2(t)(s.service().Return(background, returned, none)); len(got.Subsequent) != 1 || got.Subsequent[0] != 0 {
			t.Errorf("to be told: %v", got.Subsequent)
		}
	}
	s.want(o.ID, "*0001(0005 0007)")
}

// The log must stay in time order when the clocks of nodes differ, or `vertebra check` would report it permanently.
func TestALogIsInOrderWhenClocksDiffer(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	s.now = s.now.Add(-2 * time.Second)
	s.release(o.ID, pharmacy)
	if wrong := audit(s.held(o.ID)); len(wrong) > 0 {
		t.Error(wrong)
	}
}

// A partly dispensed item is marked too (R-0003), and is cancelled after a withdrawal and a return.
func TestCancelActiveWithdrawnAndReturned(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	n := s.notice(o, r, Active, ItemPartial, ItemOwing)
	must2(t)(s.service().Notify(background, n, none))
	if got := must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none)); got.CancelCode != CodeActive {
		t.Errorf("answer %s", got.CancelCode.Code())
	}
	if got := must2(t)(s.service().Cancel(background, s.cancels(o, 0, otherDoctor), none)); got.CancelCode != CodeOtherPrescriber || s.held(o.ID).Issues[0].Items[0].Cancellation.By != doctor {
		t.Errorf("another prescriber, who takes the place of the first: answer %s", got.CancelCode.Code())
	}
	must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: n.Message}, none))
	s.want(o.ID, "*0002(0008 0008)")
	if !s.held(o.ID).Issues[0].Items[0].Pending() {
		t.Error("the item is not marked")
	}
	got := must2(t)(s.service().Return(background, &Return{Message: testID(4), ID: o.ID, Person: patient, Release: r, Reason: "0003"}, none))
	if len(got.Subsequent) != 1 {
		t.Errorf("to be told: %v", got.Subsequent)
	}
	s.want(o.ID, "*0001(0005 0007)")
}

// Messages may name either number after a merge. Earlier orders stay under the merged number.
func TestMergedNumber(t *testing.T) {
	const old, another = record.Subject("9999999476"), record.Subject("9999999484")
	s := newFakeShards(t)
	before := acute(2, s.now)
	before.Person = old
	must2(t)(s.service().Order(background, before, none))

	merged := s.service()
	merged.SurvivingNumber = func(_ context.Context, person record.Subject) (record.Subject, error) {
		if person == old {
			return patient, nil
		}
		return person, nil
	}
	for range 2 {
		o := acute(1, s.now)
		o.Person = old
		must2(t)(merged.Order(background, o, none))
		again := acute(2, s.now)
		again.Person = old
		if got := must2(t)(merged.Order(background, again, none)); !got.Replayed {
			t.Error("an order of before the merge was taken again")
		}
	}
	storedUnderOld := func(id ID, want string) {
		t.Helper()
		if p, found, err := load(s, id.key(old)); !found || p.state() != want {
			t.Errorf("under the number that was sent: %+v, %v, want %s", p, err, want)
		}
	}
	storedUnderOld(newID(1), "*0001(0007 0007)")
	cancel := s.cancels(acute(1, s.now), 0, doctor)
	cancel.Person = another
	_, err := merged.Cancel(background, cancel, none)
	refused(t, err, OtherPerson)
	cancel.Person = old
	if got := must2(t)(merged.Cancel(background, cancel, none)); got.CancelCode != CodeCancelled {
		t.Errorf("cancelled under the merged number: %s", got.CancelCode.Code())
	}
	cancel = s.cancels(before, 0, doctor)
	cancel.Person = patient
	if got := must2(t)(merged.Cancel(background, cancel, none)); got.CancelCode != CodeCancelled {
		t.Errorf("ordered before the merge, cancelled under the retained number: %s", got.CancelCode.Code())
	}
	early := s.cancels(acute(3, s.now), 0, doctor)
	early.Person = old
	must2(t)(merged.Cancel(background, early, none))
	must2(t)(merged.Order(background, acute(3, s.now), none))
	storedUnderOld(newID(3), "*0001(0005 0007)")
}

// The return that applies a pending cancellation emits the event for the prescriber.
func TestDeferredCancellationEmitsEvent(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	c := s.cancels(o, 0, doctor)
	c.Body = []byte(`{"asked":1}`)
	must2(t)(s.service().Cancel(background, c, none))
	returned := &Return{Message: testID(2), ID: o.ID, Person: patient, Release: r, Reason: "0003"}
	for range 2 { // the retry must not emit another event
		must2(t)(s.service().Return(background, returned, none))
	}
	if len(s.events) != 1 {
		t.Fatalf("%d events", len(s.events))
	}
	asked, result, ok, err := DeferredCancellation(s, s.events[0])
	if err != nil || !ok || asked.Message != c.Message || asked.Item != c.Item || asked.By.Organisation != doctor.Organisation ||
		string(asked.Body) != string(c.Body) || result.CancelCode != CodeCancelled || !result.At.Equal(s.now) {
		t.Errorf("told %+v, %+v, %v, %v", asked, result, ok, err)
	}
	if _, _, ok, err := DeferredCancellation(s, record.Event{Type: "another"}); ok || err != nil {
		t.Errorf("another event: %v, %v", ok, err)
	}
	if _, _, _, err := DeferredCancellation(s, record.Event{Type: EventCancelledLater, Body: []byte("{")}); !errors.Is(err, txn.ErrCorrupt) {
		t.Errorf("a broken event: %v", err)
	}
}

func TestCancelWholeMarkedAndReturned(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	for i := range o.Items {
		must2(t)(s.service().Cancel(background, s.cancels(o, i, doctor), none))
	}
	must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: r, Reason: "0003"}, none))
	s.want(o.ID, "*0005(0005 0005)")
}

func TestCancelUnknownItemAndOtherPerson(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	c := s.cancels(o, 0, doctor)
	c.Item = itemID(9)
	if got := must2(t)(s.service().Cancel(background, c, none)); got.CancelCode != CodeUnknown {
		t.Errorf("answer %s", got.CancelCode.Code())
	}
	c = s.cancels(o, 0, doctor)
	c.Person = "9999999387"
	_, err := s.service().Cancel(background, c, none)
	refused(t, err, OtherPerson)
	s.want(o.ID, "*0001(0007 0007)")
}

// A cancellation that reuses another item's message ID is rejected, both before and after the order.
func TestCancellationOfAnotherItemUnderOneID(t *testing.T) {
	for _, early := range []bool{false, true} {
		s := newFakeShards(t)
		o := acute(1, s.now)
		first := s.cancels(o, 1, doctor)
		if early {
			must2(t)(s.service().Cancel(background, first, none))
		}
		must2(t)(s.service().Order(background, o, none))
		resp := must2(t)(s.service().Cancel(background, first, none)).CancelCode
		second := *first
		second.Item = o.Items[0].ID
		_, err := s.service().Cancel(background, &second, none)
		refused(t, err, InvalidCancellation)
		if again := must2(t)(s.service().Cancel(background, first, none)).CancelCode; again != resp {
			t.Errorf("answer %s, then %s", resp.Code(), again.Code())
		}
		s.want(o.ID, "*0001(0007 0005)")
	}
}

// An early cancellation that cannot be stored is rejected.
func TestMoreEarlyCancellationsThanItems(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	for i := range maxPlaceholders + 1 {
		c := s.cancels(o, 0, doctor)
		c.Item = string(testID(i))
		_, err := s.service().Cancel(background, c, none)
		if i < maxPlaceholders {
			must(t, i, err)
			continue
		}
		refused(t, err, InvalidCancellation)
	}
}

func TestDeathStops(t *testing.T) {
	s := newFakeShards(t)
	waiting, given, part, claimed := repeats(1, 3, s.now), acute(2, s.now), acute(3, s.now), acute(4, s.now)
	must2(t)(s.service().Order(background, waiting, none))
	release, partly := s.give(given), s.give(part)
	n := s.notice(part, partly, Active, ItemDispensed, ItemOwing)
	must2(t)(s.service().Notify(background, n, none))
	must2(t)(s.service().Notify(background, s.notice(claimed, s.give(claimed), Dispensed, ItemDispensed, ItemDispensed), none))
	must2(t)(s.service().Claim(background, &Claim{Message: testID(7), ID: claimed.ID, Person: patient}, none))
	m, err := txn.Run(s, patient, s.stopAll)
	if err != nil || len(m.Writes) != 3 {
		t.Fatalf("%d writes, %v", len(m.Writes), err)
	}
	s.apply(&m, patient)
	s.want(waiting.ID, "0005(0005 0005) 0005(0005 0005) *0005(0005 0005)")
	s.want(given.ID, "*0002(0008 0008)")
	s.want(part.ID, "*0003(0001 0004)")
	again, err := txn.Run(s, patient, s.stopAll)
	if err != nil || !again.IsZero() {
		t.Errorf("a second death has an effect: %v", err)
	}
	must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(8), ID: part.ID, Person: patient, Notification: n.Message, Reason: "MU"}, none))
	for id, release := range map[ID]string{given.ID: release, part.ID: partly} {
		got := must2(t)(s.service().Return(background, &Return{Message: testID(9), ID: id, Person: patient, Release: release, Reason: "0003"}, none))
		if len(got.Subsequent) != 0 {
			t.Errorf("told: %v", got.Subsequent)
		}
		s.want(id, "*0005(0005 0005)")
	}
}

func TestLifeEnds(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	must2(t)(s.service().Notify(background, s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), none))
	must2(t)(s.service().Claim(background, &Claim{Message: testID(5), ID: o.ID, Person: patient, Body: []byte(`{}`)}, none))
	s.pass(35 * day)
	s.want(o.ID, "*0008(0001 0001)")
	s.pass(2 * day)
	if err := s.service().View(background, o.ID, "", func(record.Reader, *Prescription) error { return nil }); !errors.Is(err, NotFound) {
		t.Errorf("a deleted prescription is shown: %v", err)
	}
	other := acute(1, s.now)
	other.Message = testID(7)
	_, err := s.service().Order(background, other, none)
	refused(t, err, Duplicate)
	if got := must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none)); got.CancelCode != CodeUnknown {
		t.Errorf("answer %s", got.CancelCode.Code())
	}
	s.pass(600 * day)
	for key := range s.Records {
		if key.Table == record.Prescriptions || key.Table == record.PrescriptionDocuments {
			t.Errorf("table %d has a record left", key.Table)
		}
	}
	must2(t)(s.service().Order(background, acute(1, s.now), none)) // the id is free again
	s.want(o.ID, "*0001(0007 0007)")
}

func TestUpdates(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	s.give(o)
	u := &Update{Task: string(testID(1)), ID: o.ID, Person: patient, Item: itemID(2), Status: "Ready to Collect", At: s.now, By: pharmacy}
	must2(t)(s.service().Update(background, u, none))
	if got := s.held(o.ID).Issues[0].Items[1].Update; got.Status != "Ready to Collect" {
		t.Errorf("%+v", got)
	}
	_, err := s.service().Update(background, u, none)
	refused(t, err, Duplicate)
	s.want(o.ID, "*0002(0008 0008)")
}

// The update with the latest time wins, whatever the order of arrival.
func TestUpdatesComeInAnyOrder(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	s.give(o)
	for i, c := range []struct {
		status string
		after  time.Duration
		shown  string
	}{
		{"With Pharmacy", 2 * day, "With Pharmacy"}, // from a wrong clock
		{"Ready to Collect", -time.Hour, "Ready to Collect"}, {"Collected", 0, "Collected"}, {"With Pharmacy", -2 * time.Hour, "Collected"},
	} {
		u := &Update{Task: string(testID(i + 1)), ID: o.ID, Person: patient, Item: itemID(2), Status: c.status, At: s.now.Add(c.after), By: pharmacy}
		must2(t)(s.service().Update(background, u, none))
		if got := s.held(o.ID).Issues[0].Items[1].Update.Status; got != c.shown {
			t.Errorf("after %s: %s, want %s", c.status, got, c.shown)
		}
	}
}

// A late update applies to the issue that was out at its time. One dated before any release applies to the latest.
func TestLateUpdateAppliesToItsIssue(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	text := s.now
	must2(t)(s.service().Notify(background, s.notice(o, s.give(o), Dispensed, ItemDispensed, ItemDispensed), none))
	s.pass(25 * day)
	must2(t)(s.service().Release(background, &Release{ID: o.ID, By: pharmacy, Response: string(testID(0x77))}, none))
	for i, c := range []struct {
		at     time.Time
		status string
		shown  [2]string
	}{
		{text.Add(time.Hour), "Collected", [2]string{"Collected", ""}},
		{s.now.Truncate(day), "With Pharmacy", [2]string{"Collected", "With Pharmacy"}},
		{text.AddDate(-1, 0, 0), "Ready to Collect", [2]string{"Collected", "With Pharmacy"}},
	} {
		u := &Update{Task: string(testID(i + 1)), ID: o.ID, Person: patient, Item: itemID(1), Status: c.status, At: c.at, By: pharmacy}
		must2(t)(s.service().Update(background, u, none))
		issues := s.held(o.ID).Issues
		if got := [2]string{issues[0].Items[0].Update.Status, issues[1].Items[0].Update.Status}; got != c.shown {
			t.Errorf("after %s: %q, want %q", c.status, got, c.shown)
		}
	}
}

func TestChangesAreBounded(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	release := s.give(o)
	var err error
	for i := 0; i < MaxChanges && err == nil; i += 2 {
		_, err = s.service().Return(background, &Return{Message: testID(0x100 + i), ID: o.ID, Person: patient, Release: release, Reason: "0003", By: pharmacy}, none)
		if err == nil {
			release = string(testID(0x101 + i))
			_, err = s.service().Release(background, &Release{ID: o.ID, By: pharmacy, Response: release}, none)
		}
	}
	refused(t, err, TooManyChanges)
	p := s.held(o.ID)
	if len(p.Changes) != MaxChanges {
		t.Errorf("%d changes", len(p.Changes))
	}
	body, _ := encode(p.code)
	t.Logf("a prescription of %d changes takes %d bytes", len(p.Changes), len(body))
	s.pass(200 * day) // timers are exempt from the limit
	s.want(o.ID, "*0004(0006 0006)")
}

func TestSizes(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	r := s.give(o)
	must2(t)(s.service().Notify(background, s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), none))
	must2(t)(s.service().Claim(background, &Claim{Message: testID(5), ID: o.ID, Person: patient}, none))
	body, _ := encode(s.held(o.ID).code)
	t.Logf("an acute prescription of two items, claimed: %d bytes", len(body))
	if len(body) > 1200 {
		t.Errorf("%d bytes", len(body))
	}
	large := repeats(2, 100, s.now)
	must2(t)(s.service().Order(background, large, none))
	body, _ = encode(s.held(large.ID).code)
	t.Logf("a repeat of a hundred issues: %d bytes", len(body))
	if len(body) > 4000 {
		t.Errorf("%d bytes", len(body))
	}
}
