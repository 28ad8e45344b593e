package prescriptions

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/api/framework/txn"
	"vertebra/lab/property"
	"vertebra/storage/record"
)

// errLost simulates a lost response.
var errLost = errors.New("the answer is lost")

// sent is a message that was accepted, to be sent again.
type sent struct {
	name   string
	again  func() (Result, error)
	result Result
}

// world sends random messages about a few prescriptions.
type world struct {
	*fakeShards
	t       *rapid.T
	orders  []*Order
	sent    []sent
	release map[ID][]string
	noticed map[ID][]MessageID
	claimed map[ID][]MessageID
}

func newWorld(t *rapid.T) *world {
	w := &world{fakeShards: newFakeShards(t), t: t, release: map[ID][]string{}, noticed: map[ID][]MessageID{}, claimed: map[ID][]MessageID{}}
	for i := range 3 {
		o := acute(i+1, w.now)
		if i == 0 {
			o = repeats(i+1, rapid.IntRange(1, 5).Draw(t, "issues"), w.now)
			o.Items[1].Issues = rapid.IntRange(0, 5).Draw(t, "issues of an item")
		}
		if rapid.IntRange(0, 4).Draw(t, "post-dated") == 0 {
			o.Start = w.now.Add(5 * day)
		}
		o.SignatureFails = rapid.IntRange(0, 9).Draw(t, "signature") == 0
		w.orders = append(w.orders, o)
	}
	return w
}

func (w *world) order() *Order { return rapid.SampledFrom(w.orders).Draw(w.t, "order") }

// one draws a known or an unknown ID.
func one[T ~string](t *rapid.T, of []T) T {
	return rapid.SampledFrom(append([]T{"none"}, of...)).Draw(t, "which")
}

// send sends a message, and remembers it when it has changed something.
func (w *world) send(name string, message func() (Result, error)) bool {
	writes := w.writes
	result, err := message()
	var refusal Refusal
	switch {
	case err == nil && w.writes == writes: // nothing to remember
	case err == nil:
		w.sent = append(w.sent, sent{name, message, result})
	case !errors.As(err, &refusal):
		w.t.Fatalf("%s: %v", name, err)
	}
	return err == nil
}

func (w *world) steps() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"order": func(*rapid.T) {
			o := w.order()
			w.send("order", func() (Result, error) { return w.service().Order(background, o, none) })
		},
		"release": func(*rapid.T) { w.releases() },
		"notify":  func(*rapid.T) { w.notifies() },
		"withdraw": func(*rapid.T) {
			o := w.order()
			m := &Withdraw{Message: w.message(), ID: o.ID, Person: patient, Notification: one(w.t, w.noticed[o.ID]), Issue: w.issue(), Reason: "MU"}
			w.send("withdraw", func() (Result, error) { return w.service().Withdraw(background, m, none) })
		},
		"return": func(*rapid.T) {
			o := w.order()
			m := &Return{Message: w.message(), ID: o.ID, Person: patient, Release: one(w.t, w.release[o.ID]), Issue: w.issue(), Reason: "0003"}
			m.By = rapid.SampledFrom([]Actor{{}, pharmacy, corner, doctor}).Draw(w.t, "by")
			w.send("return", func() (Result, error) { return w.service().Return(background, m, none) })
		},
		"claim": func(*rapid.T) {
			o := w.order()
			m := &Claim{Message: w.message(), ID: o.ID, Person: patient, Issue: w.issue()}
			if rapid.Bool().Draw(w.t, "amends") {
				m.Replaces = one(w.t, w.claimed[o.ID])
			}
			if w.send("claim", func() (Result, error) { return w.service().Claim(background, m, none) }) {
				w.claimed[o.ID] = append(w.claimed[o.ID], m.Message)
			}
		},
		"cancel": func(*rapid.T) {
			o := w.order()
			c := w.cancels(o, rapid.IntRange(0, 1).Draw(w.t, "item"), rapid.SampledFrom([]Actor{doctor, otherDoctor}).Draw(w.t, "by"))
			w.send("cancel", func() (Result, error) { return w.service().Cancel(background, c, none) })
		},
		"nominate": func(*rapid.T) {
			choices := rapid.SampledFrom([]string{"", pharmacy.Organisation, corner.Organisation})
			w.renominate(pharmacyChange(choices.Draw(w.t, "from"), choices.Draw(w.t, "to"), time.Time{}))
		},
		"death": func(*rapid.T) {
			if rapid.IntRange(0, 9).Draw(w.t, "dies") > 0 {
				return
			}
			m, err := txn.Run(w, patient, w.stopAll)
			if err != nil {
				w.t.Fatal(err)
			}
			if !m.IsZero() {
				w.apply(&m, patient)
			}
		},
		"clock": func(*rapid.T) {
			w.pass(time.Duration(rapid.IntRange(0, 60).Draw(w.t, "days")) * day)
			w.forget()
		},
		"again": func(*rapid.T) { w.again() },
		"":      func(*rapid.T) { w.obeys() },
	}
}

func (w *world) message() MessageID {
	w.serial++
	return testID(0x4000 + w.serial)
}

func (w *world) issue() int { return rapid.IntRange(0, 3).Draw(w.t, "issue") }

func (w *world) releases() {
	o := w.order()
	w.serial++
	c := &Release{ID: o.ID, By: rapid.SampledFrom([]Actor{pharmacy, corner}).Draw(w.t, "by"), Response: string(testID(0x8000 + w.serial))}
	if w.send("release", func() (Result, error) { return w.service().Release(background, c, none) }) {
		w.release[o.ID] = append(w.release[o.ID], c.Response)
	}
}

func (w *world) notifies() {
	o := w.order()
	status := func(name string) ItemStatus { return ItemStatus(rapid.IntRange(1, 8).Draw(w.t, name)) }
	n := w.notice(o, "", Status(rapid.IntRange(int(WithDispenser), int(Claimed)).Draw(w.t, "to")), status("first"), status("second"))
	if rapid.IntRange(0, 3).Draw(w.t, "says its release") == 0 {
		n.Release = one(w.t, w.release[o.ID])
	}
	if rapid.IntRange(0, 2).Draw(w.t, "amends") == 0 {
		n.Replaces = one(w.t, w.noticed[o.ID])
	}
	n.Issue, n.By = w.issue(), rapid.SampledFrom([]Actor{pharmacy, corner}).Draw(w.t, "by")
	if w.send("notify", func() (Result, error) { return w.service().Notify(background, n, none) }) {
		w.noticed[o.ID] = append(w.noticed[o.ID], n.Message)
	}
}

// forget drops the recorded messages once a prescription is purged, because its ID can be reused.
func (w *world) forget() {
	for _, o := range w.orders {
		if _, kept := w.Records[o.ID.key(patient)]; !kept {
			w.sent = nil
		}
	}
}

// again resends an accepted message, and checks that it changes nothing and gets the same result.
func (w *world) again() {
	if len(w.sent) == 0 {
		return
	}
	s := rapid.SampledFrom(w.sent).Draw(w.t, "message")
	for _, o := range w.orders {
		if rec, ok := w.Records[o.ID.key(patient)]; !ok {
			return
		} else if p, _ := parse(rec); !p.Deleted.IsZero() {
			return
		}
	}
	writes := w.writes
	got, err := s.again()
	if errors.Is(err, ReleaseEnded) && w.writes == writes {
		return
	}
	if err != nil || w.writes != writes {
		w.t.Fatalf("%s again: %v, %d writes", s.name, err, w.writes-writes)
	}
	want := s.result
	if !got.At.Equal(want.At) || fmt.Sprint(got.Items) != fmt.Sprint(want.Items) || got.Holder.Actor != want.Holder.Actor || got.CancelCode != want.CancelCode || got.Issue != want.Issue || got.Item != want.Item || got.Response != want.Response ||
		got.Failed != want.Failed || !bytes.Equal(got.Body, want.Body) || fmt.Sprint(got.Subsequent) != fmt.Sprint(want.Subsequent) {
		w.t.Fatalf("%s again: %+v, first %+v", s.name, got, want)
	}
}

// obeys audits every stored prescription.
func (w *world) obeys() {
	for key, rec := range w.Records {
		if key.Table != record.Prescriptions {
			continue
		}
		if violations := AuditRecord(rec); len(violations) > 0 {
			w.t.Fatalf("%v", violations)
		}
		w.oneDispenser(rec)
	}
}

// oneDispenser checks that an issue has one pharmacy at a time, and that only that pharmacy dispenses it.
func (w *world) oneDispenser(rec record.Record) {
	p, err := parse(rec)
	if err != nil {
		w.t.Fatal(err)
	}
	with := map[int]string{}
	for _, c := range p.Changes {
		switch {
		case c.Event == EventRelease && with[c.Issue] != "":
			w.t.Fatalf("change %d releases issue %d, which %s has", c.Sequence, c.Issue, with[c.Issue])
		case c.Event == EventRelease && c.Reason != ReasonSignature:
			with[c.Issue] = c.By.Organisation
		case c.Event == EventReturn:
			delete(with, c.Issue)
		case (c.Event == EventNotify || c.Event == EventAmend) && c.By.Organisation != with[c.Issue]:
			w.t.Fatalf("change %d: %s dispenses issue %d, which %q has", c.Sequence, c.By.Organisation, c.Issue, with[c.Issue])
		}
	}
}

func TestAnySequenceObeysTheTable(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		w := newWorld(t)
		w.OneShard = rapid.Bool().Draw(t, "one shard")
		t.Repeat(w.steps())
	})
}

// A cancellation without effect is not logged, so a retry may get a different response.
func TestIneffectiveCancellationIsNotLogged(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
	writes := s.writes
	if got := must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none)); got.CancelCode != CodeAlreadyCancelled || s.writes != writes {
		t.Errorf("%s, %d writes", got.CancelCode.Code(), s.writes-writes)
	}
}

// Withdrawals undo any number of notifications.
func TestWithdrawalsUndoNotifications(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := newFakeShards(t)
		o := acute(1, s.now)
		r := s.give(o)
		states, messages := []string{s.held(o.ID).state()}, []MessageID{}
		for range rapid.IntRange(1, 5).Draw(t, "notifications") {
			if s.held(o.ID).Issues[0].Status.Completed() {
				break
			}
			to := rapid.SampledFrom([]Status{Active, Active, Dispensed}).Draw(t, "to")
			status := func(name string) ItemStatus {
				if to == Dispensed {
					return rapid.SampledFrom([]ItemStatus{ItemDispensed, ItemNotDispensed}).Draw(t, name)
				}
				return rapid.SampledFrom([]ItemStatus{ItemDispensed, ItemPartial, ItemOwing, ItemWithDispenser}).Draw(t, name)
			}
			n := s.notice(o, r, to, status("first"), status("second"))
			must2(s.t)(s.service().Notify(background, n, none))
			states, messages = append(states, s.held(o.ID).state()), append(messages, n.Message)
		}
		for i := len(messages) - 1; i >= 0; i-- {
			must2(s.t)(s.service().Withdraw(background, &Withdraw{
				Message: testID(0x100 + i), ID: o.ID, Person: patient, Notification: messages[i], Reason: "MU",
			}, none))
			s.want(o.ID, states[i])
		}
	})
}

// Despite lost responses, each prescription goes to exactly one of a pharmacy's clients, and that client receives it.
func TestNominatedReleaseGivesEachToOne(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := newFakeShards(t)
		total := rapid.IntRange(1, 80).Draw(t, "prescriptions")
		for i := range total {
			o := acute(i+1, s.now.Add(-time.Duration(i)*time.Minute))
			must2(s.t)(s.service().Order(background, o, none))
		}
		given := map[ID]string{}
		for till := 0; len(given) < total; till++ {
			if till > total {
				t.Fatal("some are never given")
			}
			c := &Release{By: pharmacy, Response: string(testID(0x100 + till))}
			for _, result := range releaseUntilAnswered(t, s, c) {
				id := result.Prescription.ID
				if given[id] != "" && given[id] != c.Response {
					t.Fatalf("given twice")
				}
				given[id] = c.Response
			}
		}
		for id, response := range given {
			if s.held(id).Issues[0].Release != response {
				t.Fatal("the record names another release")
			}
		}
	})
}

// releaseUntilAnswered retries a release until a response arrives.
func releaseUntilAnswered(t *rapid.T, s *fakeShards, c *Release) []Result {
	for {
		lose := func(record.Subject) error {
			if rapid.IntRange(0, 20).Draw(t, "lost") == 0 {
				return errLost
			}
			return nil
		}
		s.before, s.after = lose, lose
		results, err := s.service().ReleaseNominated(context.Background(), c)
		s.before, s.after = nil, nil
		switch {
		case errors.Is(err, NoMore):
			return nil
		case errors.Is(err, errLost):
			continue
		case err != nil:
			t.Fatal(err)
		case len(results) > MaxNominated:
			t.Fatalf("%d at once", len(results))
		}
		return results
	}
}

// A patient's queue holds 64 transactions, so a release must have only one in it at a time.
func TestNominatedReleaseIsSequentialPerPatient(t *testing.T) {
	s := newFakeShards(t)
	for i := range MaxNominated {
		must2(t)(s.service().Order(background, acute(i+1, s.now), none))
	}
	results, err := s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x100))})
	if err != nil || len(results) != MaxNominated || s.together != 1 {
		t.Errorf("%d given, %d at once, %v", len(results), s.together, err)
	}
}

// If one patient's shard is busy, the pharmacy gets the other prescriptions now, and that patient's next time.
func TestNominatedReleaseGivesWhatItCan(t *testing.T) {
	s := newFakeShards(t)
	const busy = record.Subject("9999999387")
	for i := range 3 {
		o := acute(i+1, s.now)
		if i == 1 {
			o.Person = busy
		}
		must2(t)(s.service().Order(background, o, none))
	}
	release := func(response, want int) {
		t.Helper()
		results, err := s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(response))})
		if len(results) != want || (err != nil) != (want == 0) {
			t.Errorf("%d given, want %d: %v", len(results), want, err)
		}
	}
	ifBusy := func(err error) func(record.Subject) error {
		return func(person record.Subject) error {
			if person == busy {
				return err
			}
			return nil
		}
	}
	s.before = ifBusy(errBusy)
	release(0x101, 2)
	release(0x102, 0)
	s.before = nil
	release(0x102, 1)
	release(0x101, 2)

	// The response to a retry must include everything that the first attempt released.
	must2(t)(s.service().Order(background, acute(4, s.now), none))
	o := acute(5, s.now)
	o.Person = busy
	must2(t)(s.service().Order(background, o, none))
	s.after = ifBusy(errLost)
	release(0x103, 0)
	s.before, s.after = ifBusy(errBusy), nil
	release(0x103, 0)
	s.before = nil
	release(0x103, 2)
}

func TestNominatedReleaseGivesTheOldestFirst(t *testing.T) {
	s := newFakeShards(t)
	for i := range 2 * readyLimit {
		must2(t)(s.service().Order(background, acute(i+1, s.now.Add(-time.Duration(i)*time.Minute)), none))
	}
	for batch := range 3 {
		results, err := s.service().ReleaseNominated(background, &Release{By: pharmacy, Response: string(testID(0x6000 + batch))})
		if err != nil || len(results) != MaxNominated {
			t.Fatalf("%d, %v", len(results), err)
		}
		for k, r := range results {
			if want := newID(2*readyLimit - batch*MaxNominated - k); r.Prescription.ID != want {
				t.Fatalf("batch %d place %d is %s, want %s", batch, k, r.Prescription.ID, want)
			}
		}
	}
	if s.searches > 3*8 {
		t.Errorf("%d searches for three releases", s.searches)
	}
	s.pass(40 * day)
	for key := range s.Records {
		if key.Table == record.PrescriptionReleases {
			t.Fatal("a plan stays for ever")
		}
	}
}

// An order is applied once, however many responses are lost.
func TestOrderSurvivesLostAnswers(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		s := newFakeShards(t)
		s.OneShard = rapid.Bool().Draw(t, "one shard")
		o := acute(1, s.now)
		lose := func(record.Subject) error {
			if rapid.IntRange(0, 2).Draw(t, "lost") == 0 {
				return errLost
			}
			return nil
		}
		request := record.RequestID{1}
		for {
			s.before, s.after = lose, lose
			_, err := s.service().Order(background, o, request)
			s.before, s.after = nil, nil
			if err == nil {
				break
			}
			if !errors.Is(err, errLost) {
				t.Fatal(err)
			}
		}
		s.want(o.ID, "*0001(0007 0007)")
		if p := s.held(o.ID); len(p.Changes) != 1 {
			t.Fatalf("%d changes", len(p.Changes))
		}
		s.release(o.ID, pharmacy) // by its alias
	})
}
