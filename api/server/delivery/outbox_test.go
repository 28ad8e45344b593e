package delivery

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// A whole batch is dead-lettered if its mailbox does not exist, or if all its signals were abandoned.
func TestDeadLetteringWholeBatches(t *testing.T) {
	deliveries := func(notices ...events.Notice) (given []cluster.Delivery) {
		for _, n := range notices {
			body, err := n.Encode()
			if err != nil {
				t.Fatal(err)
			}
			given = append(given, cluster.Delivery{Kind: kindHook, Body: body})
			if n.Mailbox != "" {
				given[0].Kind = kindMessage
			}
		}
		return given
	}
	old, next := events.Notice{Hook: "h", FailureReason: "not taken"}, events.Notice{Hook: "h"}
	for want, given := range map[error][][]cluster.Delivery{
		cluster.ErrNoneDeliverable: {deliveries(events.Notice{Mailbox: "NONE"}), deliveries(old), deliveries(old, old)},
		cluster.ErrUndeliverable:   {deliveries(old, next)},
	} {
		for _, some := range given {
			if _, err := NewOutbox(noMailboxes{}).Deliver(nil, "to", some, time.Time{}); !errors.Is(err, want) {
				t.Errorf("%d of kind %s: %v, want %v", len(some), some[0].Kind, err, want)
			}
		}
	}
}

type noMailboxes struct{ service.Mailboxes }

func (noMailboxes) Subject(mailbox string) record.Subject      { return record.Subject(mailbox) }
func (noMailboxes) Registration(mailbox string) record.Subject { return record.Subject(mailbox) }

// Only deliveries about the same patient wait for a large message.
func TestNothingOvertakesALargeMessage(t *testing.T) {
	const person, another, mailbox = "9000000009", "9000000017", "X26ABC1"
	o := NewOutbox(takingPost{})
	o.mailboxes.Put(record.Key{Subject: mailbox}, []byte(mailbox))
	about := func(subject record.Subject, parts int) []cluster.Delivery {
		n := service.Notice{ID: fmt.Sprint(subject, parts), Mailbox: mailbox, Parts: service.Parts{Table: record.ReferralMessages, Count: parts}}
		given, err := o.deliveries(o.addressed(n, subject))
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
		given []cluster.Delivery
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
