package prescriptions

import "testing"

func TestRepeats(t *testing.T) {
	s := newFakeShards(t) // March 2nd, 28 days' supply: issue 2 from March 23rd
	o := repeats(1, 3, s.now)
	r := s.give(o)
	n := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
	n.Issue, n.Issues = 1, 9
	_, err := s.service().Notify(background, n, none)
	refused(t, err, RepeatsDiffer)
	n.Issues = 3
	must2(t)(s.service().Notify(background, n, none))
	s.want(o.ID, "0006(0001 0001) *0000(0007 0007) 9000(0007 0007)")
	_, err = s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: "x"})
	refused(t, err, NoMore)
	s.pass(20 * day)
	s.want(o.ID, "0006(0001 0001) *0000(0007 0007) 9000(0007 0007)")
	s.pass(day)
	s.want(o.ID, "0006(0001 0001) *0001(0007 0007) 9000(0007 0007)")

	// Withdrawing the first issue before the second is released restores the earlier state.
	w := &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: n.Message, Issue: 1}
	must2(t)(s.service().Withdraw(background, w, none))
	s.want(o.ID, "*0002(0008 0008) 9000(0007 0007) 9000(0007 0007)")
	must2(t)(s.service().Notify(background, s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), none))
	s.want(o.ID, "0006(0001 0001) *0001(0007 0007) 9000(0007 0007)") // its download date has passed

	second := s.release(o.ID, corner)
	_, err = s.service().Claim(background, &Claim{Message: testID(4), ID: o.ID, Person: patient, Issue: 2}, none)
	refused(t, err, NotClaimable)
	must2(t)(s.service().Claim(background, &Claim{Message: testID(5), ID: o.ID, Person: patient, Issue: 1}, none))
	n = s.notice(o, second, NotDispensed, ItemNotDispensed, ItemNotDispensed)
	n.By = corner
	must2(t)(s.service().Notify(background, n, none))
	s.want(o.ID, "0008(0001 0001) 0007(0002 0002) *0000(0007 0007)")
	s.pass(60 * day)
	s.want(o.ID, "0008(0001 0001) 0007(0002 0002) *0001(0007 0007)")
	s.pass(300 * day) // a year after it was written
	s.want(o.ID, "0008(0001 0001) 0007(0002 0002) *0004(0006 0006)")
}

func TestIssuesProceedIndependently(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	r := s.give(o)
	n := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
	must2(t)(s.service().Notify(background, n, none))
	s.pass(22 * day)
	s.release(o.ID, corner)
	must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: n.Message}, none))
	s.want(o.ID, "0002(0008 0008) *0002(0008 0008) 9000(0007 0007)")
	must2(t)(s.service().Return(background, &Return{Message: testID(4), ID: o.ID, Person: patient, Release: r, Issue: 1}, none))
	s.want(o.ID, "0001(0007 0007) *0002(0008 0008) 9000(0007 0007)")

	// The first may be released though it is not the current one, and so it may be cancelled.
	r = s.release(o.ID, pharmacy)
	s.want(o.ID, "0002(0008 0008) *0002(0008 0008) 9000(0007 0007)")
	must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
	must2(t)(s.service().Return(background, &Return{Message: testID(5), ID: o.ID, Person: patient, Release: r}, none))
	s.want(o.ID, "0001(0005 0007) *0002(0008 0008) 9000(0005 0007)")
	must2(t)(s.service().Cancel(background, s.cancels(o, 1, doctor), none))
	s.want(o.ID, "0005(0005 0005) *0002(0008 0008) 0005(0005 0005)")
}

// A message for an issue number that does not exist must not apply to another issue.
func TestNoSuchIssue(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	r := s.give(o)
	n := s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed)
	n.Issue = 4
	_, err := s.service().Notify(background, n, none)
	refused(t, err, RepeatsDiffer)
	_, err = s.service().Return(background, &Return{Message: testID(3), ID: o.ID, Person: patient, Release: r, Issue: 4}, none)
	refused(t, err, RepeatsDiffer)
	n.Issue = 1
	must2(t)(s.service().Notify(background, n, none))
	_, err = s.service().Withdraw(background, &Withdraw{Message: testID(4), ID: o.ID, Person: patient, Notification: n.Message, Issue: 4}, none)
	refused(t, err, RepeatsDiffer)
	_, err = s.service().Claim(background, &Claim{Message: testID(5), ID: o.ID, Person: patient, Issue: 4}, none)
	refused(t, err, RepeatsDiffer)
	s.want(o.ID, "0006(0001 0001) *0000(0007 0007) 9000(0007 0007)")
}

func TestRepeatsCancelledWhileOneIsOut(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	r := s.give(o)
	for i := range o.Items {
		if got := must2(t)(s.service().Cancel(background, s.cancels(o, i, doctor), none)); got.CancelCode != CodeMarked {
			t.Errorf("answer %s", got.CancelCode.Code())
		}
	}
	s.want(o.ID, "*0002(0008 0008) 0005(0005 0005) 0005(0005 0005)")
	must2(t)(s.service().Notify(background, s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), none))
	s.want(o.ID, "0006(0001 0001) 0005(0005 0005) *0005(0005 0005)")
}

func TestRepeatsExpireTogether(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	must2(t)(s.service().Order(background, o, none))
	s.pass(200 * day)
	s.want(o.ID, "0004(0006 0006) 0004(0006 0006) *0004(0006 0006)")
}

// All released issues except the first expire at the same time.
func TestIssuesThatAreOutExpireTogether(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 5, s.now)
	must2(t)(s.service().Notify(background, s.notice(o, s.give(o), Dispensed, ItemDispensed, ItemDispensed), none))
	s.pass(22 * day)
	second := s.notice(o, s.release(o.ID, pharmacy), Dispensed, ItemDispensed, ItemDispensed)
	must2(t)(s.service().Notify(background, second, none))
	s.pass(28 * day)
	s.release(o.ID, pharmacy)
	must2(t)(s.service().Withdraw(background, &Withdraw{Message: testID(3), ID: o.ID, Person: patient, Notification: second.Message}, none))
	s.want(o.ID, "0006(0001 0001) 0002(0008 0008) *0002(0008 0008) 9000(0007 0007) 9000(0007 0007)")
	s.pass(320 * day)
	s.want(o.ID, "0009(0001 0001) 0004(0006 0006) 0004(0006 0006) 0004(0006 0006) *0004(0006 0006)")
}

func TestItemOfFewerIssues(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	o.Items[0].Issues, o.Items[1].Issues = 1, 1
	r := s.give(o)
	must2(t)(s.service().Notify(background, s.notice(o, r, Dispensed, ItemDispensed, ItemDispensed), none))
	s.want(o.ID, "0006(0001 0001) 0004(0006 0006) *0004(0006 0006)")
}

// Status updates do not count towards MaxChanges.
func TestAYearOfWeeklyIssues(t *testing.T) {
	const weeks = 52
	s := newFakeShards(t)
	o := repeats(1, weeks, s.now)
	o.SupplyDays = 7
	must2(t)(s.service().Order(background, o, none))
	for range weeks {
		n := s.notice(o, s.release(o.ID, pharmacy), Dispensed, ItemDispensed, ItemDispensed)
		for range 8 {
			task := string(s.notice(o, "", Dispensed).Message)
			must2(t)(s.service().Update(background, &Update{Task: task, ID: o.ID, Person: patient, Item: itemID(1), Status: "Collected", At: s.now, By: pharmacy}, none))
		}
		must2(t)(s.service().Notify(background, n, none))
		must2(t)(s.service().Claim(background, &Claim{Message: n.Message, ID: o.ID, Person: patient, By: pharmacy}, none))
		s.pass(7 * day)
	}
	if got := s.held(o.ID).CurrentIssue().Status; got != Claimed {
		t.Errorf("the last issue is %s", got)
	}
}
