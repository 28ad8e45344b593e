package prescriptions

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"vertebra/storage/record"
)

// The actors of the tests. NHS numbers that start with 999 are reserved for testing.
var (
	doctor      = Actor{Organisation: "A83008", OrganisationName: "HALLGARTH SURGERY", Role: "200102238987", User: "555086689106", Name: "BOIN"}
	otherDoctor = Actor{Organisation: "A83008", Role: "200102238000", User: "555086680000"}
	pharmacy    = Actor{Organisation: "VNE51", OrganisationName: "The Simple Pharmacy", User: "7654321"}
	corner      = Actor{Organisation: "VNFKT", User: "7654322"}
)

const patient = record.Subject("9999999468")

// uuid returns the nth message ID.
func testID(n int) MessageID {
	return MessageID(fmt.Sprintf("0000%04X-0000-4000-8000-00000000ABCD", n))
}

func itemID(n int) string { return fmt.Sprintf("0000000%d-AAAA-4AAA-8AAA-00000000ABCD", n) }

func newID(n int) ID {
	key := fmt.Sprintf("%06X-A83008-%05X", n, n)
	return ID(key + string(CheckCharacter(key)))
}

// acute is an order of two items, nominated to the pharmacy.
func acute(n int, now time.Time) *Order {
	return &Order{
		Message: testID(n), ID: newID(n), LongID: "1a61de45-2460-4075-b4bd-e85b42a67cd2", Person: patient, Course: Acute, Type: "0101",
		Items:  []OrderItem{{ID: itemID(1), Medication: "Amoxicillin 250mg capsules"}, {ID: itemID(2), Medication: "Co-codamol"}},
		Issues: 1, Written: now, SupplyDays: 28, Nominated: "VNE51", SiteType: "P1", By: doctor, Body: []byte(`{"order":1}`),
	}
}

// repeats returns a repeat dispensing order.
func repeats(n, issues int, now time.Time) *Order {
	o := acute(n, now)
	o.Course, o.Issues = RepeatDispensing, issues
	return o
}

func (s *fakeShards) service() Service { return Service{Shards: s} }

// held returns a stored prescription, even a deleted one.
func (s *fakeShards) held(id ID) *Prescription {
	s.t.Helper()
	p, found, err := load(s, id.key(patient))
	if err != nil || !found {
		s.t.Fatalf("prescription: %v, %v", found, err)
	}
	return p
}

// state formats the statuses of all issues and items, with an asterisk before the current issue.
func (p *Prescription) state() string {
	text := ""
	for i := range p.Issues {
		if i > 0 {
			text += " "
		}
		if i == p.Current {
			text += "*"
		}
		text += p.Issues[i].Status.Code() + "("
		for k := range p.Issues[i].Items {
			if k > 0 {
				text += " "
			}
			text += p.Issues[i].Items[k].Status.Code()
		}
		text += ")"
	}
	return text
}

func (s *fakeShards) want(id ID, state string) {
	s.t.Helper()
	p := s.held(id)
	if got := p.state(); got != state {
		s.t.Fatalf("is %s, want %s", got, state)
	}
	if violations := audit(p); len(violations) > 0 {
		s.t.Fatalf("the log: %v", violations)
	}
}

func must[T any](t rapid.TB, result T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatalf("refused: %v", err)
	}
	return result
}

func refused(t rapid.TB, err error, want Refusal) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// give orders and releases a prescription, and returns the release ID.
func (s *fakeShards) give(o *Order) string {
	s.t.Helper()
	must2(s.t)(s.service().Order(context.Background(), o, record.RequestID{}))
	return s.release(o.ID, pharmacy)
}

func (s *fakeShards) release(id ID, by Actor) string {
	s.t.Helper()
	s.serial++
	response := string(testID(0x8000 + s.serial))
	must2(s.t)(s.service().Release(context.Background(), &Release{ID: id, By: by, Response: response, Owner: []byte(`{"o":1}`)}, record.RequestID{}))
	return response
}

func must2(t rapid.TB) func(Result, error) Result {
	return func(r Result, err error) Result {
		t.Helper()
		return must(t, r, err)
	}
}

// notice is a notification of an order's items.
func (s *fakeShards) notice(o *Order, release string, to Status, items ...ItemStatus) *Notification {
	s.serial++
	n := &Notification{
		Message: testID(0x9000 + s.serial), ID: o.ID, Person: o.Person, Release: release, Status: to, HandedOver: s.now, By: pharmacy, Body: []byte(`{"n":1}`),
	}
	for k, status := range items {
		n.Items = append(n.Items, NotifiedItem{ID: o.Items[k].ID, Status: status})
	}
	return n
}

func (s *fakeShards) cancels(o *Order, item int, by Actor) *Cancel {
	s.serial++
	return &Cancel{Message: testID(0xA000 + s.serial), ID: o.ID, Person: o.Person, Item: o.Items[item].ID, Reason: "0001", By: by, Body: []byte(`{}`)}
}

var background = context.Background()

var none = record.RequestID{}

func TestOrder(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	result := must2(t)(s.service().Order(background, o, none))
	if result.Replayed || result.Issue != 1 {
		t.Errorf("result %+v", result)
	}
	s.want(o.ID, "*0001(0007 0007)")

	again := must2(t)(s.service().Order(background, o, none))
	if !again.Replayed {
		t.Error("the same message has an effect twice")
	}
	other := acute(1, s.now)
	other.Message = testID(77)
	_, err := s.service().Order(background, other, none)
	refused(t, err, Duplicate)
	other.Person = "9999999387"
	_, err = s.service().Order(background, other, none)
	refused(t, err, Duplicate)
	if body, err := result.Prescription.OrderBody(s); err != nil || string(body) != string(o.Body) {
		t.Errorf("the order is %q, %v", body, err)
	}
}

func TestOrderForDeceasedPatient(t *testing.T) {
	s := newFakeShards(t)
	key := record.Key{Subject: patient, Table: record.Demographics}
	s.Records[key] = record.Record{Key: key, Version: 3, Body: []byte(`{"resourceType":"Patient","deceasedDateTime":"2026-01-01"}`)}
	o := acute(1, s.now)
	_, err := s.service().Order(background, o, none)
	refused(t, err, Deceased)
	if len(s.Records) != 2 { // the Patient, and the marker of the abandoned attempt
		t.Errorf("%d records are left", len(s.Records))
	}
}

func TestPostDated(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	o.Start = s.now.AddDate(0, 0, 10)
	must2(t)(s.service().Order(background, o, none))
	s.want(o.ID, "*9001(0007 0007)")
	_, err := s.service().Release(background, &Release{ID: o.ID, By: pharmacy, Response: "r"}, none)
	refused(t, err, InvalidTransition)
	s.pass(10 * day)
	s.want(o.ID, "*0001(0007 0007)")
}

func TestOrderOfRepeats(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	o.Items[1].Issues = 2
	must2(t)(s.service().Order(background, o, none))
	s.want(o.ID, "*0001(0007 0007) 9000(0007 0007) 9000(0007 0006)")
}

func TestCancelBeforeTheOrder(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	result := must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
	if result.CancelCode != CodeUnknown {
		t.Errorf("answer %s", result.CancelCode.Code())
	}
	s.want(o.ID, "*9005(0005)")
	_, err := s.service().Release(background, &Release{ID: o.ID, By: pharmacy, Response: "r"}, none)
	refused(t, err, IsCancelled)
	before := s.now
	must2(t)(s.service().Order(background, o, none))
	if s.now != before {
		t.Error("an order waits for the cancellation's alias")
	}
	s.want(o.ID, "*0001(0005 0007)")
}

func TestCancelAllBeforeTheOrder(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, 3, s.now)
	for i := range o.Items {
		must2(t)(s.service().Cancel(background, s.cancels(o, i, doctor), none))
	}
	s.want(o.ID, "*9005(0005 0005)")
	must2(t)(s.service().Order(background, o, none))
	s.want(o.ID, "0005(0005 0005) 0005(0005 0005) *0005(0005 0005)")
}

func TestPlaceholderOfAnotherGivesWay(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	c := s.cancels(o, 0, doctor)
	c.Person = "9999999387"
	must2(t)(s.service().Cancel(background, c, none))
	must2(t)(s.service().Order(background, o, none))
	s.want(o.ID, "*0001(0007 0007)")
}

// A cancellation that names another patient does not undo the one that came before it.
func TestEarlyCancellationStays(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
	c := s.cancels(o, 0, otherDoctor)
	c.Person = "9999999387"
	_, err := s.service().Cancel(background, c, none)
	refused(t, err, OtherPerson)
	must2(t)(s.service().Order(background, o, none))
	s.want(o.ID, "*0001(0005 0007)")
}

// A deleted prescription is reported as unknown.
func TestCancellationAfterTheEnd(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Order(background, o, none))
	s.pass(300 * day)
	for _, person := range []record.Subject{patient, "9999999387"} {
		c := s.cancels(o, 0, doctor)
		c.Person = person
		if got := must2(t)(s.service().Cancel(background, c, none)); got.CancelCode != CodeUnknown {
			t.Errorf("answer %s", got.CancelCode.Code())
		}
	}
}

func TestEarlyCancellationExpires(t *testing.T) {
	s := newFakeShards(t)
	o := acute(1, s.now)
	must2(t)(s.service().Cancel(background, s.cancels(o, 0, doctor), none))
	s.pass(200 * day)
	s.want(o.ID, "*0004(0005)")
	s.pass(1200 * day)
	if _, found, _ := load(s, o.ID.key(patient)); found {
		t.Error("a placeholder stays for ever")
	}
}

// Cancelling every item of the longest possible order must fit in one log entry.
func TestEarlyCancellationsOfALongRepeat(t *testing.T) {
	s := newFakeShards(t)
	o := repeats(1, MaxIssues, s.now)
	for k := len(o.Items) + 1; k <= MaxItems; k++ {
		o.Items = append(o.Items, OrderItem{ID: itemID(k)})
	}
	for k := range o.Items {
		must2(t)(s.service().Cancel(background, s.cancels(o, k, doctor), none))
	}
	must2(t)(s.service().Order(background, o, none))
	p := s.held(o.ID)
	for i := range p.Issues {
		if issue := &p.Issues[i]; issue.Status != Cancelled || !issue.Items[MaxItems-1].Cancellation.IsRequested() {
			t.Errorf("issue %d is %s", i+1, issue.Status)
		}
	}
}
