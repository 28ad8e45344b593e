package prescriptions

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/storage/record"
)

// A retry of a release gets the original result. A new request with the same message ID must not get a prescription
// that has been returned, because two pharmacies could then dispense it.
func TestReplayedReleaseIsUnchanged(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	c := &Release{ID: o.ID, By: pharmacy, Response: string(testID(0x8001))}
	request := record.RequestID{1}
	first := must2(t)(s.service().Release(background, c, request))
	if !first.At.Equal(s.now) || !slices.Equal(first.Items, []ItemStatus{ItemWithDispenser, ItemWithDispenser}) {
		t.Fatalf("at %v, items %v", first.At, first.Items)
	}
	s.pass(time.Hour)
	must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: c.Response, Reason: "0003", By: pharmacy}, none))
	_, err := s.service().Release(background, c, none)
	refused(t, err, ReleaseEnded)
	again := must2(t)(s.service().Release(background, c, request))
	if !again.At.Equal(first.At) || !slices.Equal(again.Items, first.Items) || again.Holder.Actor != pharmacy {
		t.Errorf("again: at %v, items %v, holder %+v", again.At, again.Items, again.Holder)
	}
}

// Some systems derive message IDs from the prescription ID. A second return, or the next issue's notification, must not
// be mistaken for a retry.
func TestAnotherMessageUnderOneID(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	back := &Return{Message: testID(2), ID: o.ID, Person: patient, Release: s.give(o), Reason: "0003", By: pharmacy}
	must2(t)(s.service().Return(background, back, none))
	second := *back
	second.Release = s.release(o.ID, pharmacy)
	_, err := s.service().Return(background, &second, none)
	refused(t, err, InvalidTransition)
	must2(t)(s.service().Return(background, back, none))

	n := s.notice(o, second.Release, Dispensed, ItemDispensed, ItemDispensed)
	n.Issue = 1
	must2(t)(s.service().Notify(background, n, none))
	s.pass(30 * day)
	next := *n
	next.Issue, next.Release = 2, s.release(o.ID, pharmacy)
	_, err = s.service().Notify(background, &next, none)
	refused(t, err, InvalidTransition)
	s.want(o.ID, "0006(0001 0001) *0002(0008 0008) 9000(0007 0007)")
}

// A replayed cancellation names the pharmacy that had the item at the time.
func TestReplayedCancellationNamesWhoHadIt(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	response := s.give(o)
	c := s.cancels(o, 0, doctor)
	first := must2(t)(s.service().Cancel(background, c, none))
	if first.CancelCode != CodeMarked || first.Holder.Organisation != "VNE51" || string(first.Holder.Owner) != `{"o":1}` {
		t.Fatalf("first: %+v", first)
	}
	s.pass(time.Hour)
	must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: response, Reason: "0003"}, none))
	for _, what := range []string{"returned", "with another"} {
		again := must2(t)(s.service().Cancel(background, c, none))
		if !again.Replayed || !again.At.Equal(first.At) || again.Holder.Actor != first.Holder.Actor || string(again.Holder.Owner) != `{"o":1}` {
			t.Errorf("%s: %+v, first %+v", what, again.Holder, first.Holder)
		}
		if what == "returned" {
			must2(t)(s.service().Release(background, &Release{ID: o.ID, By: corner, Response: string(testID(0x8F00)), Owner: []byte(`{"o":2}`)}, none))
		}
	}
}

// Knowing the IDs does not let another pharmacy act for the holder.
func TestOnlyTheHolderDispenses(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	response := s.give(o)
	anothers := func(what string, err error) {
		t.Helper()
		var held *HeldError
		if !errors.As(err, &held) || held.Holder.Organisation != "VNE51" || string(held.Holder.Owner) != `{"o":1}` {
			t.Errorf("%s: %v", what, err)
		}
	}
	for _, release := range []string{response, ""} {
		n := s.notice(o, release, Dispensed, ItemDispensed, ItemDispensed)
		n.By = corner
		_, err := s.service().Notify(background, n, none)
		anothers("notification", err)
	}
	n := s.notice(o, "", Dispensed, ItemDispensed, ItemDispensed)
	n.By.Organisation = "vne51" // ODS codes ignore case
	must2(t)(s.service().Notify(background, n, none))
	_, err := s.service().Claim(background, &Claim{Message: testID(2), ID: o.ID, Person: patient, By: corner}, none)
	anothers("claim", err)
	s.want(o.ID, "*0006(0001 0001)")
}

// A retry of an update succeeds, but a new request with the same update is a duplicate, even for an unknown
// prescription.
func TestUpdateRepeated(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	s.give(o)
	for i, id := range []ID{o.ID, newID(7)} {
		u := &Update{Task: string(testID(5)), ID: id, Person: patient, Item: itemID(1), Status: "Ready to Collect", At: s.now, By: pharmacy}
		request := record.RequestID{byte(i + 1)}
		must2(t)(s.service().Update(background, u, request))
		writes := s.writes
		if _, err := s.service().Update(background, u, request); err != nil || s.writes != writes {
			t.Errorf("the same request: %v, %d writes", err, s.writes-writes)
		}
		_, err := s.service().Update(background, u, record.RequestID{9})
		refused(t, err, Duplicate)
	}
}
