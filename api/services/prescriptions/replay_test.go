package prescriptions

import (
	"errors"
	"slices"
	"testing"
	"time"

	"vertebra/storage/record"
)

// A request for a release that comes again is answered as it was, whatever has become of the
// prescription since. Another request with the message's id is not told that the pharmacy has
// what it gave back: it would dispense that, and so would the next pharmacy.
func TestReplayedReleaseIsOfThen(t *testing.T) {
	s := newShelf(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	c := &Release{ID: o.ID, By: pharmacy, Response: string(uuid(0x8001))}
	request := record.RequestID{1}
	first := must2(t)(s.service().Release(background, c, request))
	if !first.At.Equal(s.now) || !slices.Equal(first.Items, []ItemStatus{ItemWithDispenser, ItemWithDispenser}) {
		t.Fatalf("at %v, items %v", first.At, first.Items)
	}
	s.pass(time.Hour)
	must2(t)(s.service().Return(background, &Return{Message: uuid(2), ID: o.ID, Person: patient, Release: c.Response, Reason: "0003", By: pharmacy}, none))
	_, err := s.service().Release(background, c, none)
	refused(t, err, ReleaseEnded)
	again := must2(t)(s.service().Release(background, c, request))
	if !again.At.Equal(first.At) || !slices.Equal(again.Items, first.Items) || again.Holder.Actor != pharmacy {
		t.Errorf("again: at %v, items %v, holder %+v", again.At, again.Items, again.Holder)
	}
}

// Some systems make a message's id of the prescription's. A second return, or the notification
// of the next issue, is not answered as if it had been done: nobody else could release either.
func TestAnotherMessageUnderOneID(t *testing.T) {
	s := newShelf(t)
	o := repeats(1, 3, s.now)
	back := &Return{Message: uuid(2), ID: o.ID, Person: patient, Release: s.give(o), Reason: "0003", By: pharmacy}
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

// A cancellation that marked an item says with whom it was, also when another has it.
func TestReplayedCancellationNamesWhoHadIt(t *testing.T) {
	s := newShelf(t)
	o := acute(1, s.now)
	response := s.give(o)
	c := s.cancels(o, 0, doctor)
	first := must2(t)(s.service().Cancel(background, c, none))
	if first.Answer != AnswerMarked || first.Holder.Organisation != "VNE51" || string(first.Holder.Owner) != `{"o":1}` {
		t.Fatalf("first: %+v", first)
	}
	s.pass(time.Hour)
	must2(t)(s.service().Return(background, &Return{Message: uuid(2), ID: o.ID, Person: patient, Release: response, Reason: "0003"}, none))
	for _, what := range []string{"returned", "with another"} {
		again := must2(t)(s.service().Cancel(background, c, none))
		if !again.Replayed || !again.At.Equal(first.At) || again.Holder.Actor != first.Holder.Actor || string(again.Holder.Owner) != `{"o":1}` {
			t.Errorf("%s: %+v, first %+v", what, again.Holder, first.Holder)
		}
		if what == "returned" {
			must2(t)(s.service().Release(background, &Release{ID: o.ID, By: corner, Response: string(uuid(0x8F00)), Owner: []byte(`{"o":2}`)}, none))
		}
	}
}

// Only the pharmacy that has a prescription dispenses, withdraws or returns it, though
// another knows the ids.
func TestOnlyTheHolderDispenses(t *testing.T) {
	s := newShelf(t)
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
	n.By.Organisation = "vne51" // codes are one in either case
	must2(t)(s.service().Notify(background, n, none))
	_, err := s.service().Claim(background, &Claim{Message: uuid(2), ID: o.ID, Person: patient, By: corner}, none)
	anothers("claim", err)
	s.want(o.ID, "*0006(0001 0001)")
}

// The request of an update that comes again was done; another request with it is a
// duplicate. It is so for a prescription that is not known, too.
func TestUpdateRepeated(t *testing.T) {
	s := newShelf(t)
	o := acute(1, s.now)
	s.give(o)
	for i, id := range []ID{o.ID, newID(7)} {
		u := &Update{Task: string(uuid(5)), ID: id, Person: patient, Item: itemID(1), Status: "Ready to Collect", At: s.now, By: pharmacy}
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
