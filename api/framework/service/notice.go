package service

import (
	"fmt"

	"vertebra/storage/record"
)

// Event is a stored event that may cause notifications.
type Event struct {
	record.Event
	// Position is the event's unique position in the cluster's logs.
	Position string
}

// Notice is a notification to an organisation's mailbox.
type Notice struct {
	// ID must be unique, and the same each time that the event is processed.
	ID string
	// Authority is the code of a local authority, whose mailbox operators configure. Organisation is an ODS code, and
	// addresses each of its mailboxes that accepts the workflow.
	Authority, Organisation string
	// FirstMailbox addresses only the Organisation's mailbox with the lowest ID.
	FirstMailbox bool
	// Optional means that the recipient also learns of the event in another way. Any other notice becomes a dead letter if
	// its recipient has no mailbox.
	Optional bool
	// WithholdIfRestricted drops the notice if the event's patient is restricted when it is delivered.
	WithholdIfRestricted bool
	// RedactParts applies the patient's current redaction to the FHIR resource in Parts when it is delivered.
	RedactParts bool
	// Mailbox addresses a single mailbox instead.
	Mailbox               string
	Workflow, ContentType string
	// LocalID and Subject are message headers.
	LocalID, Subject string
	// Body has at most MaxNoticeBytes; a larger one is in Parts. Notices about one subject that name the same Parts.Table arrive in
	// order, whether they have parts or not.
	Body  []byte
	Parts Parts
}

// MaxNoticeBytes bounds Notice.Body.
const MaxNoticeBytes = 56 << 10

// Parts locates a large body that is stored in Count records of the event's subject. They must be kept for as long as
// the notice may be resent.
type Parts struct {
	Table record.Table
	ID    string
	Count int
}

// Key returns the key of part n, counting from 0.
func (p Parts) Key(of record.Subject, n int) record.Key {
	return record.Key{Subject: of, Table: p.Table, Rest: fmt.Sprintf("%s/%03d", p.ID, n)}
}
