package prescriptions

import "testing"

// ownID is a release ID that a pharmacy's system has generated.
const ownID = "b8874458-9b24-4ef3-bd0a-43f8ef4c8966"

// A return may name any release, but neither a late one nor a third organisation's must affect the current holder.
func TestReturnSenders(t *testing.T) {
	stranger := Actor{Organisation: "FA565"}
	for name, c := range map[string]struct {
		by      Actor
		release string // "first" and "second" stand for the real release IDs
		want    error
	}{
		"the holder by the release":            {pharmacy, "second", nil},
		"the holder by an id of its own":       {pharmacy, ownID, nil},
		"the holder by a release that ended":   {pharmacy, "first", InvalidTransition},
		"the prescriber's code":                {doctor, ownID, nil},
		"the prescriber's code, ended release": {doctor, "first", InvalidTransition},
		"no code":                              {Actor{}, ownID, nil},
		"another code":                         {stranger, ownID, AnotherDispenser},
		"another code by the release":          {corner, "second", AnotherDispenser},
		"the holder before":                    {corner, ownID, AnotherDispenser},
		"the holder before by its release":     {corner, "first", InvalidTransition},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFakeShards(t)
			o := acute(1, s.now)
			must2(t)(s.service().Order(background, o, none))
			releases := map[string]string{ownID: ownID, "first": s.release(o.ID, corner)}
			must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: ownID, Reason: "0002", By: corner}, none))
			releases["second"] = s.release(o.ID, pharmacy)
			back := &Return{Message: testID(3), ID: o.ID, Person: patient, Release: releases[c.release], Reason: "0003", By: c.by}
			_, err := s.service().Return(background, back, none)
			if c.want != nil {
				refused(t, err, c.want.(Refusal))
				s.want(o.ID, "*0002(0008 0008)")
				return
			}
			must(t, 0, err)
			s.want(o.ID, "*0001(0007 0007)")
			back.Release = "put together anew"
			if again := must2(t)(s.service().Return(background, back, none)); !again.Replayed {
				t.Error("the same return was taken twice")
			}
		})
	}
}

func TestWhoMayReturnAndWithdraw(t *testing.T) {
	stranger := Actor{Organisation: "FA565"}
	for name, c := range map[string]struct {
		named    Actor
		sender   string
		rejected bool
	}{
		"a locum names the holder":           {pharmacy, "RR8", false},
		"a locum names the prescriber":       {doctor, "RR8", false},
		"the holder names its head office":   {stranger, pharmacy.Organisation, false},
		"a third pharmacy names itself":      {stranger, stranger.Organisation, true},
		"the prescriber names a third party": {stranger, doctor.Organisation, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFakeShards(t)
			held, supplied := acute(1, s.now), acute(2, s.now)
			s.give(held)
			s.give(supplied)
			n := s.notice(supplied, ownID, Dispensed, ItemDispensed, ItemDispensed)
			must2(t)(s.service().Notify(background, n, none))
			_, errReturn := s.service().Return(background, &Return{
				Message: testID(7), ID: held.ID, Person: patient, Release: ownID, Reason: "0003", By: c.named, Sender: c.sender}, none)
			_, errWithdraw := s.service().Withdraw(background, &Withdraw{
				Message: testID(8), ID: supplied.ID, Person: patient, Notification: n.Message, Reason: "MU", By: c.named, Sender: c.sender}, none)
			for _, err := range []error{errReturn, errWithdraw} {
				if c.rejected {
					refused(t, err, AnotherDispenser)
				} else {
					must(t, 0, err)
				}
			}
		})
	}
}

// A return may name the prescriber even if that practice once held the prescription as a dispenser.
func TestReturnOfWhatThePrescriberHad(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	for i, by := range []Actor{doctor, pharmacy} {
		s.release(o.ID, by)
		must2(t)(s.service().Return(background, &Return{Message: testID(2 + i), ID: o.ID, Person: patient, Release: ownID, Reason: "0003", By: doctor}, none))
	}
	s.want(o.ID, "*0001(0007 0007)")
}

// Once something was handed over, a prescription cannot be returned until that is withdrawn.
func TestReturnAfterDispensing(t *testing.T) {
	for _, c := range []struct {
		to    Status
		items []ItemStatus
		state string
	}{
		{Active, []ItemStatus{ItemPartial, ItemOwing}, "*0003(0003 0004)"},
		{Dispensed, []ItemStatus{ItemDispensed, ItemNotDispensed}, "*0006(0001 0002)"},
		{NotDispensed, []ItemStatus{ItemNotDispensed, ItemNotDispensed}, "*0007(0002 0002)"},
	} {
		s := newFakeShards(t)
		o := acute(1, s.now)
		release := s.give(o)
		n := s.notice(o, ownID, c.to, c.items...)
		must2(t)(s.service().Notify(background, n, none))
		for _, id := range []string{release, ownID} {
			_, err := s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: id, Reason: "0003", By: pharmacy}, none)
			refused(t, err, InvalidTransition)
		}
		s.want(o.ID, c.state)
		must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: n.Message, Reason: "MU", By: doctor}, none))
		must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: ownID, Reason: "0003", By: pharmacy}, none))
		s.want(o.ID, "*0001(0007 0007)")
	}
}
