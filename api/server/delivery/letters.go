package delivery

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Letter is a dead letter as an operator sees it.
type Letter struct {
	jobapi.DeadLetter
	// Workflow is set for a message to a mailbox, and EventType for a signal. Only a list in pages has them.
	Workflow  string `json:"workflow,omitempty"`
	EventType string `json:"eventType,omitempty"`
}

// describeLetter adds what the stored record of a dead letter says about its age and its kind of content. A letter that
// cannot be decoded stays without, so that it can still be listed and discarded.
func describeLetter(letter jobapi.DeadLetter, stored record.Record) Letter {
	var d jobapi.Delivery
	if err := json.Unmarshal(stored.Body, &d); err != nil {
		return Letter{DeadLetter: letter}
	}
	n, err := noticeOf(d)
	if err != nil {
		return Letter{DeadLetter: letter}
	}
	// A resend queues the delivery anew, but it was first tried when its event happened.
	if name, _ := hex.DecodeString(n.Letter); len(name) >= 8 {
		letter.Since = min(letter.Since, int64(binary.BigEndian.Uint64(name)))
	}
	return Letter{letter, n.Workflow, signalType(n)}
}

// signalType returns the event type of a signal, which is a CloudEvent or a Bundle. It returns "" for other content.
func signalType(n events.Notice) string {
	if n.Packed {
		return ""
	}
	if gjson.GetBytes(n.Body, "specversion").Exists() {
		return gjson.GetBytes(n.Body, "type").Str
	}
	const inBundle = `entry.0.resource.parameter.#(name=="additional-context").part.#(name=="event-type").valueString`
	return gjson.GetBytes(n.Body, inBundle).Str
}

// letterName returns a Notice.Letter. Names sort by the time and the ordinal of their events.
func letterName(at int64, ordinal int, id string) string {
	name := binary.BigEndian.AppendUint64(make([]byte, 0, 18), uint64(at))
	name = binary.BigEndian.AppendUint16(name, uint16(ordinal))
	return hex.EncodeToString(binary.BigEndian.AppendUint64(name, xxhash.Sum64String(id)))
}

// abandon stores dead letters under their target, which is the transaction's subject. The same transaction takes the
// notifications out of their inbox or queue, so each is always in exactly one place.
func abandon(tx *txn.Tx, now time.Time, all ...events.Abandoned) error {
	if len(all) == 0 {
		return nil
	}
	letters := map[string]jobapi.QueuedDelivery{}
	for _, a := range all {
		d, err := newDelivery(a.Notice)
		if err != nil {
			return err
		}
		d.To = tx.Subject()
		name := cmp.Or(a.Letter, letterName(a.Since, 0, a.ID))
		letters[name] = jobapi.QueuedDelivery{Delivery: d, Since: a.Since, Reason: a.FailureReason}
	}
	writes, err := jobapi.WriteDeadLetters(tx.Untracked(), tx.Subject(), letters, now)
	for _, w := range writes {
		writeOnce(tx, w)
	}
	return err
}

// dropLetter deletes the dead letter, if any, of a notification that is delivered again.
func dropLetter(tx *txn.Tx, n events.Notice) {
	key := record.Key{Subject: tx.Subject(), Table: record.DeadLetters, Rest: n.Letter}
	if n.Letter != "" && tx.Version(key) != 0 {
		writeOnce(tx, record.Write{Key: key})
	}
}

// writeOnce adds a write to a transaction, in place of an earlier one with the same key.
func writeOnce(tx *txn.Tx, w record.Write) {
	pending := tx.Pending().Writes
	for i := range pending {
		if pending[i].Key == w.Key {
			pending[i] = w
			return
		}
	}
	tx.BlindWrite(w)
}

// Uncollected stores the dead letter of a notification that expires in its inbox. A message whose content is not inline
// will be assembled again from its parts.
func Uncollected(tx *txn.Tx, m service.Message, arrived, now time.Time) error {
	n, err := messageNotice(m)
	if err != nil {
		return err
	}
	n.FailureReason = "the mailbox did not collect it within five days"
	if len(n.Body) > 0 {
		n.Parts = nil
	} else if n.Parts == nil {
		n = withoutContent(n, n.FailureReason+", and only a replay can send it again")
	}
	return abandon(tx, now, events.Abandoned{Notice: n, Since: arrived.UnixMicro()})
}

// withoutContent returns a notification whose content cannot be kept. It refers to a part that does not exist, so a
// resend ends as a dead letter again, and not as an empty message.
func withoutContent(n events.Notice, why string) events.Notice {
	n.Body, n.Packed, n.Parts, n.FailureReason = nil, false, &events.Parts{Of: "nowhere", Count: 1}, why
	return n
}

// noticeMessage converts a notification to a message without content. Its terms hold the fields that a message lacks.
func noticeMessage(n events.Notice) (service.Message, error) {
	terms, err := json.Marshal(events.Notice{
		OrderingGroup: n.OrderingGroup, Form: n.Form, Redact: n.Redact, Parts: n.Parts, Letter: n.Letter,
		RecheckPatients: n.RecheckPatients, Subscribers: n.Subscribers, Recipient: n.Recipient, Grant: n.Grant,
		Authority: n.Authority, Organisation: n.Organisation, FirstMailbox: n.FirstMailbox,
	})
	return service.Message{
		ID: n.ID, Mailbox: n.Mailbox, Workflow: n.Workflow, Partner: n.Partner, ContentType: n.ContentType,
		About: n.AuditPatients, LocalID: n.LocalID, Subject: n.Subject, Terms: terms,
	}, err
}

// messageNotice reverses noticeMessage. For a message from before 0.7, the workflow implies the terms.
func messageNotice(m service.Message) (events.Notice, error) {
	n := events.Notice{
		ID: m.ID, Mailbox: m.Mailbox, Workflow: m.Workflow, Partner: m.Partner, ContentType: m.ContentType,
		AuditPatients: m.About, LocalID: m.LocalID, Subject: m.Subject, Body: m.Body,
	}
	switch {
	case len(m.Terms) > 0:
		if json.Unmarshal(m.Terms, &n) != nil {
			return n, events.ErrCorruptMessage
		}
	case events.IsMessageWorkflow(m.Workflow), m.Workflow == "GPREG_TASK":
		n.RecheckPatients = m.About
	case m.Workflow == "PATHOLOGY_RESULT":
		n.Redact = len(m.About) > 0
	}
	return n, nil
}
