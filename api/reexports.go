package api

import (
	"io"
	"iter"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/server/delivery"
	"vertebra/api/server/offline"
	"vertebra/api/services/demographics"
	systems "vertebra/api/services/events"
	"vertebra/api/services/mailboxes"
	"vertebra/api/services/pointers"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/api/services/quality"
	"vertebra/index"
	"vertebra/storage/record"
)

// This file re-exports what commands and benchmarks need from the services: the bodies of admin requests,
// and a few rules that clients apply without a node.
type (
	// Outbox routes events to their recipients.
	Outbox = delivery.Outbox
	// Signatures is the policy for prescription signatures.
	Signatures = message.Signatures
	// EventsRequest is an admin request about events.
	EventsRequest = delivery.Request
	// EventsResponse is the response to an EventsRequest.
	EventsResponse = delivery.Response
	// EventStage is the lifecycle stage of an event type. The zero value is active.
	EventStage = systems.Lifecycle
	// Area holds the codes of the areas in which a postcode or a practice lies.
	Area = systems.Area
	// PostcodeSector holds the areas of the postcodes of one sector.
	PostcodeSector = systems.Sector
	// PostcodeGroup lists the postcodes of a sector that lie in one area.
	PostcodeGroup = systems.UnitGroup
	// Mailbox is a mailbox as an operator registers it.
	Mailbox = mailboxes.Mailbox
	// MailboxAddress is a mailbox as it is listed.
	MailboxAddress = mailboxes.Address
	// PointerPermission says which pointers an organisation may see through an application.
	PointerPermission = pointers.Permission
)

// MaxPostcodeSectors is the number of sectors that one EventsRequest may have.
const MaxPostcodeSectors = systems.MaxSectors

// SplitPostcode splits a whole postcode into its sector and its last two letters. It reports false for any other text.
func SplitPostcode(text string) (sector, unit string, ok bool) { return systems.SplitPostcode(text) }

// Numbers returns an allocator of NHS numbers, from the range for England and Wales or from the test range.
func Numbers(random io.Reader, test bool) func() (fhir.Number, error) {
	from := demographics.NumberRange{First: 400_000_000, Last: 799_999_999} // by their nine leading digits
	if test {
		from = demographics.TestNumbers()
	}
	return func() (fhir.Number, error) { return demographics.Allocate(random, from) }
}

// CheckPerson returns the error with which a node would reject a line of a patient file.
func CheckPerson(line []byte, now time.Time) error {
	_, err := demographics.ParseSeedAt(line, now)
	return err
}

// offlineRules returns the rules by which patients are loaded without a node.
func offlineRules() offline.Rules {
	return offline.Rules{
		Parse:        func(line []byte, now time.Time) (offline.Seed, error) { return demographics.ParseSeedAt(line, now) },
		Decode:       func(b []byte, now time.Time) (offline.Seed, error) { return demographics.DecodeSeed(b, now) },
		Read:         demographics.ReadSurvivor,
		RequestCheck: quality.RequestCheck,
		NeedChecks: func(patients [][]byte, documents []index.Document) []bool {
			return quality.NeedChecks(patients, demographics.NewScreen(documents))
		},
	}
}

// HasNumber reports whether a Patient claims an NHS number, valid or not.
func HasNumber(patient *fhir.Value) bool { return demographics.HasNumber(patient) }

// WithTestNumber gives a Patient without an NHS number one that follows from its id. Any other line is returned as it is.
func WithTestNumber(line []byte) (numbered []byte, given bool, err error) {
	return demographics.WithTestNumber(line)
}

// RestrictionEnded finds the end of a restriction in the versions of a Patient, newest first.
func RestrictionEnded(versions iter.Seq2[record.Record, error]) (demographics.RestrictionEnd, bool, error) {
	return demographics.RestrictionEnded(versions)
}

// PointerNames returns the pointer types and the flags of a PointerPermission.
func PointerNames() (types, flags []string) { return pointers.KnownTypes(), pointers.KnownFlags() }

// NewPointerID generates a pointer ID as a node does.
func NewPointerID(random io.Reader, producer string, person record.Subject) (pointers.ID, error) {
	return pointers.NewID(random, producer, person)
}

// PrescriptionID adds its check character to the rest of a prescription's id.
func PrescriptionID(key string) string { return key + string(prescriptions.CheckCharacter(key)) }

// PrepareOrder returns the response of $prepare for an order.
func PrepareOrder(order []byte, now time.Time) ([]byte, error) {
	b, err := message.ReadBundle(order)
	if err != nil {
		return nil, err
	}
	return message.Prepare(b, now)
}

// AfterRestore returns the tables that a restore empties in the control group, and the records that it writes. Tokens
// and sessions are dropped, because the restore could revive revoked ones. Webhooks are paused.
func AfterRestore() (drop []record.Table, set map[record.Key][]byte) {
	return []record.Table{record.Tokens, record.Sessions}, map[record.Key][]byte{delivery.PauseKey(): []byte("restored")}
}
