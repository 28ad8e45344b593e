package mailboxes

import (
	"bytes"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// FollowUpTask is follow-up work outside a message's shard: sending a non-delivery report, or passing the message to the
// service that reads the mailbox. It is stored in the transaction that causes it, so it runs at least once.
type FollowUpTask struct {
	// Message is a copy from when the task was created.
	Message Message
	// Report is the non-delivery report, or nil if the message is for a service.
	Report *Draft
}

func taskKey(id string) record.Key {
	return record.Key{Subject: SubjectOf(id, ""), Table: record.MailboxTasks, Rest: id}
}

// scheduleTask schedules the message's follow-up task.
func (h storedMessage) scheduleTask(tx *txn.Tx, now time.Time) {
	taskTable.BlindPut(tx, taskKey(h.ID), 1, h.Message, record.Due(now))
}

// FindTask reads a follow-up task.
func FindTask(v record.Reader, key record.Key) (e FollowUpTask, err error) {
	if e.Message, _, err = taskTable.Get(v, key); err != nil {
		return FollowUpTask{}, err
	}
	if e.Message.State == Undeliverable {
		// A report has no content, and its To field names the original recipient.
		m := e.Message
		e.Report = &Draft{Message: Message{
			ID: MessageID(m.From, "report:"+m.ID), From: m.From, To: m.To, Workflow: m.Workflow, Type: Report,
			LocalID: m.LocalID, Subject: m.Subject, FileName: m.FileName, PartnerID: m.PartnerID,
			Linked: m.ID, StatusCode: "14", StatusText: "Message not collected by recipient after 5 days",
		}}
	}
	return e, nil
}

// FinishTask deletes a completed task. If that passed a message to a service, it also acknowledges the message.
func FinishTask(tx *txn.Tx, key record.Key, now time.Time) error {
	note, found, err := tx.Get(key)
	if err != nil || !found {
		return err
	}
	h, found, err := find(tx, key.Rest)
	if err != nil {
		return err
	}
	if found && h.State == Accepted {
		if err := h.leaveInbox(tx, Acknowledged, now); err != nil {
			return err
		}
	}
	tx.Delete(note.Key)
	return nil
}

// PostponeTask reschedules a task.
func PostponeTask(tx *txn.Tx, key record.Key, until time.Time) (err error) {
	note, found, err := tx.Get(key)
	if err == nil && found {
		tx.Put(record.Write{Key: key, Body: bytes.Clone(note.Body), Postings: []record.Posting{record.Due(until)}})
	}
	return err
}
