package prescriptions

import "testing"

// The release ID must match only if the notification names no pharmacy.
func TestWhichReleaseANotificationFollows(t *testing.T) {
	for name, c := range map[string]struct {
		by      Actor
		release string
		want    error
	}{
		"the release":                 {pharmacy, "release", nil},
		"none":                        {pharmacy, "", nil},
		"an id of its own":            {pharmacy, ownID, nil},
		"a release that ended":        {pharmacy, "ended", nil},
		"another pharmacy":            {corner, "release", AnotherDispenser},
		"another pharmacy, its own":   {corner, ownID, AnotherDispenser},
		"another pharmacy, its ended": {corner, "ended", AnotherDispenser},
		"nobody by the release":       {Actor{}, "release", nil},
		"nobody by another id":        {Actor{}, ownID, InvalidTransition},
		"nobody by one that ended":    {Actor{}, "ended", InvalidTransition},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFakeShards(t)
			o := acute(1, s.now)
			must2(t)(s.service().Order(background, o, none))
			releases := map[string]string{"": "", ownID: ownID, "ended": s.release(o.ID, corner)}
			must2(t)(s.service().Return(background, &Return{Message: testID(2), ID: o.ID, Person: patient, Release: ownID, Reason: "0002", By: corner}, none))
			releases["release"] = s.release(o.ID, pharmacy)
			n := s.notice(o, releases[c.release], Dispensed, ItemDispensed, ItemDispensed)
			n.By = c.by
			_, err := s.service().Notify(background, n, none)
			if c.want != nil {
				refused(t, err, c.want.(Refusal))
				s.want(o.ID, "*0002(0008 0008)")
				return
			}
			must(t, 0, err)
			s.want(o.ID, "*0006(0001 0001)")
		})
	}
}

// Each of the three notifications has a different release ID, as some systems generate one per message.
func TestOwedThenHandedOverThenCorrected(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	s.give(o)
	first := s.notice(o, "one", Active, ItemDispensed, ItemOwing)
	second := s.notice(o, "two", Dispensed, ItemDispensed, ItemDispensed)
	third := s.notice(o, "three", Dispensed, ItemDispensed, ItemNotDispensed)
	third.Replaces = second.Message
	for _, c := range []struct {
		n     *Notification
		state string
	}{{first, "*0003(0001 0004)"}, {second, "*0006(0001 0001)"}, {third, "*0006(0001 0002)"}} {
		must2(t)(s.service().Notify(background, c.n, none))
		s.want(o.ID, c.state)
	}
	late := s.notice(o, "four", Dispensed, ItemDispensed, ItemDispensed)
	late.Replaces = first.Message
	_, err := s.service().Notify(background, late, none)
	refused(t, err, NotTheLast)
	for i, c := range []struct {
		n     *Notification
		state string
	}{{third, "*0003(0001 0004)"}, {first, "*0002(0008 0008)"}} {
		must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(10 + i), ID: o.ID, Person: patient, Notification: c.n.Message, Reason: "MU", By: doctor}, none))
		s.want(o.ID, c.state)
	}
}

// Without an issue number, a message applies to its pharmacy's issue, or to that of the notification it names.
func TestIssueWithoutItsNumber(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	s.give(o)
	first := s.notice(o, ownID, Dispensed, ItemDispensed, ItemDispensed)
	must2(t)(s.service().Notify(background, first, none))
	s.pass(22 * day)
	s.release(o.ID, corner)
	s.want(o.ID, "0006(0001 0001) *0002(0008 0008) 9000(0007 0007)")

	amended := s.notice(o, ownID, Dispensed, ItemDispensed, ItemNotDispensed)
	amended.Replaces = first.Message
	must2(t)(s.service().Notify(background, amended, none))
	s.want(o.ID, "0006(0001 0002) *0002(0008 0008) 9000(0007 0007)")
	must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: amended.Message, Reason: "MU"}, none))
	s.want(o.ID, "0002(0008 0008) *0002(0008 0008) 9000(0007 0007)")
	must2(t)(s.service().Notify(background, s.notice(o, ownID, Active, ItemPartial, ItemDispensed), none))
	s.want(o.ID, "0003(0003 0001) *0002(0008 0008) 9000(0007 0007)")
	must2(t)(s.service().Return(background, &Return{Message: testID(4), ID: o.ID, Person: patient, Release: ownID, Reason: "0003", By: corner}, none))
	s.want(o.ID, "0003(0003 0001) *0001(0007 0007) 9000(0007 0007)")
}

// A withdrawal may count the issue itself among those issued, or only those before it.
func TestWithdrawalCountsEitherWay(t *testing.T) {
	for issue, want := range []error{nil, InvalidTransition, InvalidTransition, nil, nil, RepeatsDiffer} {
		s := newFakeShards(t)
		o := repeats(1, 3, s.now)
		must2(t)(s.service().Order(background, o, none))
		var last *Notification
		for range 3 {
			s.release(o.ID, pharmacy)
			last = s.notice(o, ownID, Dispensed, ItemDispensed, ItemDispensed)
			must2(t)(s.service().Notify(background, last, none))
			s.pass(28 * day)
		}
		_, err := s.service().Withdraw(background, &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: last.Message, Reason: "MU", Issue: issue}, none)
		if want == nil {
			must(t, 0, err)
			continue
		}
		refused(t, err, want.(Refusal))
	}
}
