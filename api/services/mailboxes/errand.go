package mailboxes

import (
	"bytes"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Errand is what is to be done about a message beyond its shard, once it has come to
// that: its sender is told that nobody fetched it, or the service that reads the mailbox
// is handed it. The note of it is written in the same mutation as what caused it and due
// at once, so it is done whatever happens in between.
type Errand struct {
	// Message is as it was then.
	Message Message
	// Report is what the sender is to be sent; nil for an errand to a service.
	Report *Draft
}

func errandKey(id string) record.Key {
	return record.Key{Subject: Whose(id, ""), Table: record.MailboxErrands, Rest: id}
}

// run adds the note of an errand to a mutation.
func (h held) run(tx *txn.Tx, now time.Time) {
	taskTable.BlindPut(tx, errandKey(h.ID), 1, h.Message, record.Due(now))
}

// FindErrand reads the note of an errand.
func FindErrand(v record.Reader, key record.Key) (e Errand, err error) {
	if e.Message, _, err = taskTable.Get(v, key); err != nil {
		return Errand{}, err
	}
	if e.Message.State == Undeliverable {
		// The sender is told by an empty message, which still names the intended receiver (contract 4.3).
		m := e.Message
		e.Report = &Draft{Message: Message{
			ID: MessageID(m.From, "report:"+m.ID), From: m.From, To: m.To, Workflow: m.Workflow, Type: Report,
			LocalID: m.LocalID, Subject: m.Subject, FileName: m.FileName, PartnerID: m.PartnerID,
			Linked: m.ID, StatusCode: "14", StatusText: "Message not collected by recipient after 5 days",
		}}
	}
	return e, nil
}

// FinishErrand takes an errand that is done off the list. A message that a service was
// handed is acknowledged with it.
func FinishErrand(tx *txn.Tx, key record.Key, now time.Time) error {
	note, found, err := tx.Get(key)
	if err != nil || !found {
		return err
	}
	h, found, err := find(tx, key.Rest)
	if err != nil {
		return err
	}
	if found && h.State == Accepted {
		if err := h.leave(tx, Acknowledged, now, false); err != nil {
			return err
		}
	}
	tx.Delete(note.Key)
	return nil
}

// PostponeErrand has an errand done again at a time.
func PostponeErrand(tx *txn.Tx, key record.Key, until time.Time) (err error) {
	note, found, err := tx.Get(key)
	if err == nil && found {
		tx.Put(record.Write{Key: key, Body: bytes.Clone(note.Body), Postings: []record.Posting{record.Due(until)}})
	}
	return err
}
