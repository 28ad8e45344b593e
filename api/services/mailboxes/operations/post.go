package operations

import (
	"context"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/storage/record"
)

// Post implements service.Mailboxes.
type Post struct{}

// Subject implements service.Mailboxes.
func (Post) Subject(mailbox string) record.Subject { return mailboxes.Subject(mailbox) }

// Registration implements service.Mailboxes.
func (Post) Registration(mailbox string) record.Subject { return mailboxes.RegistrySubject(mailbox) }

// Addressee implements service.Mailboxes.
func (Post) Addressee(registration []byte) service.Addressee {
	a, strict, _ := mailboxes.ReadAddress(registration)
	return service.Addressee{Mailbox: a.ID, Organisation: a.ODS, Accepts: a.Accepts, Strict: strict}
}

// Owner implements service.Mailboxes.
func (Post) Owner(ctx context.Context, in people.ViewFunc, mailbox string) (string, error) {
	return mailboxes.Owner(ctx, in, mailbox)
}

// Deliver implements service.Mailboxes.
func (Post) Deliver(tx *txn.Tx, now time.Time, messages []service.Message) error {
	drafts := make([]mailboxes.Draft, len(messages))
	for i, m := range messages {
		drafts[i] = mailboxes.Draft{Message: Notification(m), Body: m.Body}
	}
	return mailboxes.Deliver(tx, now, drafts...)
}

// Notification converts a service's message to its stored form.
func Notification(m service.Message) mailboxes.Message {
	return mailboxes.Message{
		ID: mailboxes.MessageID(m.Mailbox, m.ID), From: mailboxes.Notifier, To: m.Mailbox, Terms: m.Terms,
		Workflow: m.Workflow, PartnerID: m.Partner, ContentType: m.ContentType, Patients: m.About, LocalID: m.LocalID, Subject: m.Subject,
	}
}

// serviceMessage reverses Notification, except that the ID is the mailbox's.
func serviceMessage(m mailboxes.Message, body []byte) service.Message {
	return service.Message{
		ID: m.ID, Mailbox: m.To, Workflow: m.Workflow, Partner: m.PartnerID, ContentType: m.ContentType,
		LocalID: m.LocalID, Subject: m.Subject, About: m.Patients, Terms: m.Terms, Body: body,
	}
}

// messageDue is the timer of a message. A notification has no sender to report to, so it becomes a dead letter.
func (s *Server) messageDue(tx *txn.Tx, key record.Key, now time.Time) error {
	d, found, err := mailboxes.Uncollected(tx, key)
	if err != nil {
		return err
	}
	if found {
		if err := s.node.Uncollected(tx, serviceMessage(d.Message, d.Body), time.UnixMicro(d.Arrived), now); err != nil {
			return err
		}
	}
	return mailboxes.MessageDue(tx, key, now)
}

// checkRight returns a 410 error for a notification that its recipient may no longer see. It also takes the message out
// of the inbox, where it would block a client that acknowledges only what it has downloaded.
func (s *Server) checkRight(ctx context.Context, m mailboxes.Message) error {
	if !m.IsWaitingNotification() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.node.Wait)
	defer cancel()
	withheld, err := s.node.Withholds(ctx, serviceMessage(m, nil))
	if err != nil {
		return err
	}
	if !withheld {
		return nil
	}
	now := s.env.Now()
	remove := func(tx *txn.Tx) error { return mailboxes.Acknowledge(tx, m.To, m.ID, now) }
	if err := s.updateWithRetry(ctx, mailboxes.Subject(m.To), remove); err != nil {
		return err
	}
	return mailboxes.Gone(m.ID)
}
