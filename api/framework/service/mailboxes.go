package service

import (
	"context"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Mailboxes is the part of the mailbox service that event delivery needs. All methods except Owner are pure.
type Mailboxes interface {
	// Subject returns the subject of a mailbox's messages, and Registration that of its registration.
	Subject(mailbox string) record.Subject
	Registration(mailbox string) record.Subject
	// Addressee decodes a registration. A corrupt one accepts no workflow.
	Addressee(registration []byte) Addressee
	// Owner returns the ODS code of a mailbox's organisation, or "" if the mailbox does not exist.
	Owner(ctx context.Context, in people.ViewFunc, mailbox string) (string, error)
	// Deliver stores messages in one mailbox, and skips any that are already there.
	Deliver(tx *txn.Tx, now time.Time, messages []Message) error
}

// Addressee is a registered mailbox.
type Addressee struct {
	Mailbox, Organisation string
	Accepts               func(workflow string) bool
	// Strict reports that the mailbox must get no workflow that it does not accept.
	Strict bool
}

// Message is a message from a service to a mailbox.
type Message struct {
	// ID must be unique within the mailbox, and the same for every retry.
	ID, Mailbox                    string
	Workflow, Partner, ContentType string
	LocalID, Subject               string
	// About lists the NHS numbers of the patients that the message concerns.
	About []string
	// Terms is JSON that stays with the message while it is in the inbox. Event delivery needs it to check a download,
	// and to resend the message. Releases before 0.7 stored none.
	Terms []byte
	Body  []byte
}
