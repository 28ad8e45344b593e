package service

import (
	"context"
	"time"

	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Post is message exchange as the delivery of events needs it. All but Owner is pure.
type Post interface {
	// Subject is what a mailbox's messages are kept under, and Registration what the mailbox itself is.
	Subject(mailbox string) record.Subject
	Registration(mailbox string) record.Subject
	// Addressee reads a registration. One that cannot be read takes nothing.
	Addressee(registration []byte) Addressee
	// Owner is the ODS code of a mailbox's organisation; "" where there is no such mailbox.
	Owner(ctx context.Context, in people.ViewFunc, mailbox string) (string, error)
	// Deliver puts messages into one mailbox. One that is there already changes nothing.
	Deliver(r record.Reader, now time.Time, messages []Message) (record.Mutation, error)
}

// Addressee is a registered mailbox.
type Addressee struct {
	Mailbox, Organisation string
	Takes                 func(workflow string) bool
}

// Message is one that the services themselves send to a mailbox.
type Message struct {
	// ID is the same however often it is sent, and no other message to the mailbox has it.
	ID, Mailbox                    string
	Workflow, Partner, ContentType string
	LocalID, Subject               string
	// About are the NHS numbers of the people that it tells of.
	About []string
	Body  []byte
}
