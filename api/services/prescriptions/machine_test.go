package prescriptions

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"vertebra/api/framework/txn"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

// wantTransitions is an independent statement of the transitions, against which the table and the rules are checked.
var wantTransitions = map[Event][]struct{ from, to string }{
	EventStart:   {{"9001", "0001"}, {"0000", "0001"}},
	EventRelease: {{"0001", "0002"}},
	EventNotify: {
		{"0002", "0003"}, {"0002", "0006"}, {"0002", "0007"}, {"0003", "0003"}, {"0003", "0006"}, {"0003", "0007"},
	},
	EventClaim:  {{"0006", "0008"}},
	EventReturn: {{"0002", "0001"}},
	EventExpire: {
		{"0000", "0004"}, {"0001", "0004"}, {"0002", "0004"}, {"9000", "0004"}, {"9001", "0004"}, {"9005", "0004"}, {"0003", "0006"},
	},
	EventNoClaim: {{"0006", "0009"}},
}

var wantItems = map[string]string{
	"0000": "0005 0006 0007", "0001": "0005 0006 0007", "9000": "0005 0006 0007", "9001": "0005 0006 0007",
	"0002": "0005 0006 0008", "0003": "0001 0002 0003 0004 0005 0006 0008", "0004": "0005 0006", "0005": "0005 0006",
	"0006": "0001 0002 0005 0006", "0008": "0001 0002 0005 0006", "0009": "0001 0002 0005 0006", "0007": "0002 0005 0006",
	"9005": "0005",
}

func TestTransitionTable(t *testing.T) {
	for e, rows := range wantTransitions {
		for from := NoStatus; from < endOfStatuses; from++ {
			for to := NoStatus; to < endOfStatuses; to++ {
				want := slices.ContainsFunc(rows, func(r struct{ from, to string }) bool { return r.from == from.Code() && r.to == to.Code() })
				if _, got := rowFor(e, from, to); got != want {
					t.Errorf("%s from %s to %s: %v", e, from, to, got)
				}
			}
		}
	}
	for s := NoStatus + 1; s < endOfStatuses; s++ {
		for i := NoItemStatus + 1; i < endOfItemStatuses; i++ {
			if want := strings.Contains(wantItems[s.Code()], i.Code()); allowedItems[s].has(i) != want {
				t.Errorf("item %s under %s: %v", i, s, !want)
			}
		}
	}
}

// inState stores a prescription in the given state, with the release, notification and claim that the state implies.
func inState(t rapid.TB, s *fakeShards, status Status, items []ItemStatus) *Prescription {
	p := acute(1, s.now).prescription()
	p.Items = p.Items[:len(items)]
	issue := &p.Issues[0]
	issue.Items = make([]ItemState, len(items))
	for k := range items {
		issue.Items[k].Status = items[k]
	}
	issue.Status = status
	if status == PostDated || status == AwaitingRelease {
		p.Start = s.now.Add(9 * day)
	}
	given := slices.Contains([]Status{WithDispenser, Active, Dispensed, NotDispensed, Claimed, NoClaimed}, status)
	if given {
		issue.Release, issue.Dispenser, issue.Released = "release", pharmacy, s.now
	}
	if given && status != WithDispenser {
		before := snapshot{status: WithDispenser, items: make([]itemSnapshot, len(items))}
		for k := range items {
			before.items[k].status = ItemWithDispenser
			if items[k] == ItemCancelled || items[k] == ItemExpired {
				before.items[k].status = items[k]
			}
		}
		issue.Notifications = []AppliedNotification{{Message: "LAST", At: s.now, before: before}}
	}
	if status == Claimed {
		issue.Claims = []AcceptedClaim{{"CLAIM", s.now}}
	}
	if status.Completed() {
		issue.Completed = s.now
	}
	p.Changes = []Change{{Sequence: 1, At: s.now, Event: EventOrder, Message: "ORDER", By: doctor}}
	w := record.Write{Key: p.ID.key(patient)}
	if err := p.encode(&w); err != nil {
		t.Fatal(err)
	}
	s.Records[w.Key] = record.Record{Key: w.Key, Version: 1, Body: w.Body}
	return p
}

// pairs returns all pairs of the given item statuses.
func pairs(codes string) (all [][]ItemStatus) {
	for _, a := range strings.Fields(codes) {
		for _, b := range strings.Fields(codes) {
			all = append(all, []ItemStatus{ParseItemStatus(a), ParseItemStatus(b)})
		}
	}
	return all
}

// trial is the result of running a rule once.
type trial struct {
	after   string
	refusal error
}

// try runs a rule on a new prescription in the given state.
func try(t *testing.T, status Status, items []ItemStatus, rule func(*fakeShards, *txn.Tx, *Prescription) (Result, error)) trial {
	t.Helper()
	s := newFakeShards(t)
	return s.try(inState(t, s, status, items).ID, rule)
}

// try runs a rule on a stored prescription, without applying the result.
func (s *fakeShards) try(id ID, rule func(*fakeShards, *txn.Tx, *Prescription) (Result, error)) trial {
	s.t.Helper()
	p := s.held(id)
	tx := txn.Begin(s, patient)
	_, err := rule(s, tx, p)
	m, err := tx.End(err)
	if err != nil || m.IsZero() {
		return trial{s.held(id).state(), err}
	}
	w := m.Writes[0]
	after, err := parse(record.Record{Key: w.Key, Version: w.Version, Body: w.Body})
	if err != nil {
		s.t.Fatal(err)
	}
	return trial{after.state(), nil}
}

func stateOf(status Status, items ...ItemStatus) string {
	codes := make([]string, len(items))
	for k := range items {
		codes[k] = items[k].Code()
	}
	return "*" + status.Code() + "(" + strings.Join(codes, " ") + ")"
}

// each visits every status with every pair of item statuses that it allows.
func each(visit func(status Status, items []ItemStatus)) {
	for status := NoStatus + 1; status < endOfStatuses; status++ {
		for _, items := range pairs(wantItems[status.Code()]) {
			visit(status, items)
		}
	}
}

// becomes maps the items by pairs such as "0007 0008".
func becomes(items []ItemStatus, moves ...string) []ItemStatus {
	out := slices.Clone(items)
	for k := range out {
		for _, m := range moves {
			if strings.HasPrefix(m, items[k].Code()) {
				out[k] = ParseItemStatus(m[5:])
			}
		}
	}
	return out
}

func TestReleaseOfEveryState(t *testing.T) {
	why := map[string]Refusal{
		"0002": AnotherDispenser, "0003": AnotherDispenser, "0004": IsExpired, "0005": IsCancelled, "9005": IsCancelled,
		"0006": IsDispensed, "0007": IsDispensed, "0008": IsDispensed, "0009": IsDispensed,
		"9000": InvalidTransition, "9001": InvalidTransition,
	}
	each(func(status Status, items []ItemStatus) {
		got := try(t, status, items, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
			return release(tx, Candidate{Person: patient, ID: p.ID}, &Release{By: corner, Response: "new"}, false, s.now)
		})
		if status == ToBeDispensed || status == AwaitingRelease {
			if want := stateOf(WithDispenser, becomes(items, "0007 0008")...); got.after != want || got.refusal != nil {
				t.Errorf("%s: %s, %v", stateOf(status, items...), got.after, got.refusal)
			}
			return
		}
		refused(t, got.refusal, why[status.Code()])
	})
}

func TestNotificationOfEveryState(t *testing.T) {
	every := pairs("0001 0002 0003 0004 0005 0006 0007 0008")
	trials := 0
	each(func(status Status, items []ItemStatus) {
		s := newFakeShards(t)
		id := inState(t, s, status, items).ID
		for to := NoStatus; to < endOfStatuses; to++ {
			for _, sent := range every {
				if trials++; trials%testenv.Size(7, 1) == 0 { // 7 is coprime with the number of pairs
					s.notifyTrial(id, status, items, to, sent)
				}
			}
		}
	})
}

func (s *fakeShards) notifyTrial(id ID, status Status, items []ItemStatus, to Status, sent []ItemStatus) {
	t := s.t
	t.Helper()
	got := s.try(id, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
		n := &Notification{Message: "NEW", ID: p.ID, Person: patient, Status: to, By: pharmacy}
		for k := range sent {
			n.Items = append(n.Items, NotifiedItem{ID: itemID(k + 1), Status: sent[k]})
		}
		return notify(tx, p, n, s.now)
	})
	from := stateOf(status, items...)
	if (status != WithDispenser && status != Active) || (to != Active && to != Dispensed && to != NotDispensed) {
		if got.refusal != error(InvalidTransition) {
			t.Fatalf("%s to %s: %v", from, to, got.refusal)
		}
		return
	}
	fits := true
	for k := range sent {
		fits = fits && strings.Contains(wantItems[to.Code()], sent[k].Code())
		if items[k] == ItemCancelled || items[k] == ItemExpired {
			fits = fits && sent[k] == items[k]
		}
	}
	switch {
	case !fits && got.refusal != error(InvalidItemTransition):
		t.Fatalf("%s to %s: %v", from, stateOf(to, sent...), got.refusal)
	case fits && (got.refusal != nil || got.after != stateOf(to, sent...)):
		t.Fatalf("%s to %s: %s, %v", from, stateOf(to, sent...), got.after, got.refusal)
	}
}

func TestClaimOfEveryState(t *testing.T) {
	each(func(status Status, items []ItemStatus) {
		got := try(t, status, items, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
			return claim(tx, p, &Claim{Message: "NEW", By: pharmacy}, s.now)
		})
		if status != Dispensed {
			refused(t, got.refusal, NotClaimable)
		} else if got.after != stateOf(Claimed, items...) {
			t.Errorf("%s, %v", got.after, got.refusal)
		}
		got = try(t, status, items, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
			return claim(tx, p, &Claim{Message: "NEW", By: pharmacy, Replaces: "CLAIM"}, s.now)
		})
		switch {
		case status == Claimed && got.after != stateOf(Claimed, items...):
			t.Errorf("%s, %v", got.after, got.refusal)
		case status == Dispensed:
			refused(t, got.refusal, NotTheLast)
		case status != Claimed:
			refused(t, got.refusal, NotClaimable)
		}
	})
}

func TestReturnOfEveryState(t *testing.T) {
	each(func(status Status, items []ItemStatus) {
		got := try(t, status, items, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
			return applyReturn(tx, p, &Return{Message: "NEW", Release: "release", Reason: "0003", By: pharmacy}, s.now)
		})
		if status != WithDispenser {
			refused(t, got.refusal, InvalidTransition)
		} else if want := stateOf(ToBeDispensed, becomes(items, "0008 0007")...); got.after != want {
			t.Errorf("%s: %s, %v", stateOf(status, items...), got.after, got.refusal)
		}
	})
}

func TestWithdrawalOfEveryState(t *testing.T) {
	each(func(status Status, items []ItemStatus) {
		got := try(t, status, items, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
			return withdraw(tx, p, &Withdraw{Message: "NEW", Notification: "LAST", Reason: "MU", By: pharmacy}, s.now)
		})
		if status != Active && status != Dispensed && status != NotDispensed {
			refused(t, got.refusal, InvalidTransition)
			return
		}
		want := becomes(items, "0001 0008", "0002 0008", "0003 0008", "0004 0008")
		if got.after != stateOf(WithDispenser, want...) {
			t.Errorf("%s: %s, %v", stateOf(status, items...), got.after, got.refusal)
		}
	})
}

func TestCancellationOfEveryState(t *testing.T) {
	responses := map[string]string{
		"0007": "R-0001", "0008": "R-0002", "0003": "R-0003", "0004": "R-0003", "0001": "R-0004", "0006": "R-0005", "0005": "R-0006", "0002": "R-0010",
	}
	each(func(status Status, items []ItemStatus) {
		if status == Placeholder {
			return
		}
		var resp string
		got := try(t, status, items, func(s *fakeShards, tx *txn.Tx, p *Prescription) (Result, error) {
			d, err := cancel(tx, p, &Cancel{Message: "NEW", Item: itemID(1), Reason: "0001", By: doctor}, s.now)
			resp = d.CancelCode.Code()
			return d, err
		})
		want, after := responses[items[0].Code()], stateOf(status, items...)
		if items[0] == ItemToBeDispensed {
			to := Cancelled
			if items[1] == ItemToBeDispensed {
				to = status
			}
			after = stateOf(to, ItemCancelled, items[1])
		}
		if resp != want || got.after != after || got.refusal != nil {
			t.Errorf("%s: %s %s, %v; want %s %s", stateOf(status, items...), resp, got.after, got.refusal, want, after)
		}
	})
}

func TestClockOfEveryState(t *testing.T) {
	each(func(status Status, items []ItemStatus) {
		s := newFakeShards(t)
		p := inState(t, s, status, items)
		p.version = 1
		s.Due[p.ID.key(patient)], _ = p.nextDue()
		s.pass(170 * day) // only start timers are due by then
		want := stateOf(status, items...)
		if status == PostDated || status == AwaitingRelease {
			want = stateOf(ToBeDispensed, items...)
		}
		if p := s.held(p.ID); status != NotDispensed && status != Claimed && status != NoClaimed && status != Expired && p.state() != want {
			t.Errorf("after 170 days: %s, want %s", p.state(), want)
		}
		s.pass(30 * day)
		moved := becomes(items, "0007 0006", "0008 0006", "0003 0001", "0004 0002")
		switch status {
		case AwaitingRelease, ToBeDispensed, WithDispenser, FutureIssue, PostDated, Placeholder:
			want = stateOf(Expired, moved...)
		case Active:
			want = stateOf(Dispensed, moved...)
		case Dispensed:
			want = stateOf(NoClaimed, items...)
		}
		if got := s.held(p.ID).state(); got != want {
			t.Errorf("%s after 200 days: %s, want %s", stateOf(status, items...), got, want)
		}
		s.pass(5 * 365 * day)
		if len(s.Records) != 0 {
			t.Errorf("%s: %d records are left after years", stateOf(status, items...), len(s.Records))
		}
	})
}

func TestCodes(t *testing.T) {
	for s := NoStatus + 1; s < endOfStatuses; s++ {
		if ParseStatus(s.Code()) != s || s.Display() == "" || s.TaskStatus() == "" {
			t.Errorf("status %s", s)
		}
	}
	for s := NoItemStatus + 1; s < endOfItemStatuses; s++ {
		if ParseItemStatus(s.Code()) != s || s.Display() == "" || s.RequestStatus() == "" {
			t.Errorf("item status %s", s)
		}
	}
	for _, s := range []fmt.Stringer{NoStatus, endOfStatuses, NoItemStatus, endOfItemStatuses, Event(0), endOfEvents} {
		if s.String() != "-" {
			t.Errorf("%#v has a code", s)
		}
	}
	if CodeNotDispensed.Code() != "R-0010" || CodeMarked.Code() != "R-0002" {
		t.Error("answers' codes")
	}
}
