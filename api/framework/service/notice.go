package service

import (
	"fmt"

	"vertebra/storage/record"
)

// Event is an event that a service may tell organisations of.
type Event struct {
	record.Event
	// Place is where it stands in the cluster's logs, which no other event does.
	Place string
}

// Notice tells an organisation of an event, in a message to its mailbox.
type Notice struct {
	// ID is the same however often the event is looked at, and no other notice has it.
	ID string
	// Authority is the code of a local authority, whose mailbox operators name. Organisation is the ODS code of another
	// organisation: each of its mailboxes that takes the workflow gets the notice.
	Authority, Organisation string
	// Mailbox, in place of both, names one.
	Mailbox               string
	Workflow, ContentType string
	// LocalID and Subject are the message's headers of these names.
	LocalID, Subject string
	// Body has at most MaxNoticeBytes; a larger one is in Parts. Notices about one subject that name the same Parts.Table arrive in
	// order, whether they have parts or not.
	Body  []byte
	Parts Parts
}

// MaxNoticeBytes bounds Notice.Body.
const MaxNoticeBytes = 56 << 10

// Parts says which records of an event's subject hold a large body; none where Count is 0. They must be kept for as long as the
// notice may be sent again.
type Parts struct {
	Table record.Table
	ID    string
	Count int
}

// Key names one of them, counting from 0.
func (p Parts) Key(of record.Subject, n int) record.Key {
	return record.Key{Subject: of, Table: p.Table, Rest: fmt.Sprintf("%s/%03d", p.ID, n)}
}
