package delivery

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// A missing mailbox fails the whole batch. A signal that 0.6 abandoned, and a transfer whose parts have expired, become
// dead letters at their target.
func TestUndeliverableNotices(t *testing.T) {
	o, now := NewOutbox(noMailboxes{}), time.Unix(1, 0)
	deliver := func(n events.Notice) (record.Mutation, error) {
		given, _ := o.deliveries([]events.Notice{n})
		return o.Deliver(recordtest.New(), "to", given, now)
	}
	wantLetter := func(m record.Mutation, err error) {
		t.Helper()
		if err != nil || len(m.Appends) > 0 || m.Writes[len(m.Writes)-1].Key.Table != record.DeadLetters {
			t.Errorf("no dead letter: %+v, %v", m, err)
		}
	}
	large := withoutContent(events.Notice{ID: "1", Mailbox: "NONE"}, "")
	for _, n := range []events.Notice{{Mailbox: "NONE"}, large} {
		if _, err := deliver(n); !errors.Is(err, jobapi.ErrNoneDeliverable) {
			t.Errorf("%+v: %v", n, err)
		}
	}
	wantLetter(deliver(events.Notice{Hook: "h", FailureReason: "not taken"}))

	m, _ := txn.Run(written{}, "to", func(tx *txn.Tx) error { return events.BeginTransfer(tx, "to", large, now) })
	job, err := (&Deliverer{Cluster: emptyCluster{}}).Task(written{writes: m.Writes}, m.Writes[0].Key, now)
	if err != nil {
		t.Fatal(err)
	}
	wantLetter(job(t.Context())(recordtest.New(), m.Writes[0].Key, now))
}

type noMailboxes struct{ service.Mailboxes }

func (noMailboxes) Subject(mailbox string) record.Subject      { return record.Subject(mailbox) }
func (noMailboxes) Registration(mailbox string) record.Subject { return record.Subject(mailbox) }

// Only deliveries about the same patient wait for a large message.
func TestNothingOvertakesALargeMessage(t *testing.T) {
	const person, another, mailbox = "9000000009", "9000000017", "X26ABC1"
	o := NewOutbox(takingPost{})
	o.mailboxes.Put(record.Key{Subject: mailbox}, []byte(mailbox))
	about := func(subject record.Subject, parts int) []jobapi.Delivery {
		n := service.Notice{ID: fmt.Sprint(subject, parts), Mailbox: mailbox, Parts: service.Parts{Table: record.ReferralMessages, Count: parts}}
		given, err := o.deliveries(o.addressed(n, subject, time.Time{}))
		if err != nil {
			t.Fatal(err)
		}
		return given
	}
	large := about(person, 2)
	if large[0].ExpandedSize < portionBytes {
		t.Error("what follows would be given in the same portion, and not see the transfer")
	}
	m, err := o.Deliver(written{}, mailbox, large, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	underWay := written{writes: m.Writes}
	for name, c := range map[string]struct {
		state written
		given []jobapi.Delivery
		want  error
	}{
		"a small one behind it": {underWay, about(person, 0), errBehindTransfer},
		"a large one behind it": {underWay, about(person, 3), errBehindTransfer},
		"another person's":      {underWay, about(another, 0), nil},
		"after it has arrived":  {written{}, about(person, 0), nil},
	} {
		if _, err := o.Deliver(c.state, mailbox, c.given, time.Now()); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// takingPost takes every message.
type takingPost struct{ noMailboxes }

func (takingPost) Addressee(registration []byte) service.Addressee {
	return service.Addressee{Mailbox: string(registration)}
}

func (takingPost) Deliver(*txn.Tx, time.Time, []service.Message) error {
	return nil
}

// written is a shard that holds these writes and nothing else.
type written struct {
	record.Reader
	writes []record.Write
}

func (s written) Get(key record.Key) (record.Record, bool, error) {
	for _, w := range s.writes {
		if w.Key == key {
			return record.Record{Key: key, Version: w.Version, Body: w.Body}, true, nil
		}
	}
	return record.Record{}, false, nil
}
