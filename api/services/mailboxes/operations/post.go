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
	a, _ := mailboxes.ReadAddress(registration)
	return service.Addressee{Mailbox: a.ID, Organisation: a.ODS, Accepts: a.Accepts}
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
		ID: mailboxes.MessageID(m.Mailbox, m.ID), From: mailboxes.Notifier, To: m.Mailbox,
		Workflow: m.Workflow, PartnerID: m.Partner, ContentType: m.ContentType, Patients: m.About, LocalID: m.LocalID, Subject: m.Subject,
	}
}
