package record

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Slots is the number of hash buckets that subjects fall into. It never
// changes for the life of a cluster: a shard is a range of slots, so splitting
// a shard rewrites no record.
const Slots = 4096

// MaxSubjectBytes bounds a subject's length.
const MaxSubjectBytes = 128

// Slot is a fixed bucket of subjects, 0 to Slots-1, or ControlSlot.
type Slot uint16

// ControlSlot is the only slot of the control group (shard 0). It follows the data slots and never belongs to a data
// shard.
const ControlSlot Slot = Slots

// ControlPrefix is the prefix of every subject in the control group, such as an application or a cluster setting. It
// cannot collide with an NHS number.
const ControlPrefix = "control/"

// Subject identifies the entity that a record belongs to. A patient's subject is the NHS number. Subjects are opaque
// outside the api packages.
//
// A Subject always prints as a short hash, with any formatting verb or logger, so that an NHS number cannot be logged
// by accident. Use string(s) to get the actual value.
type Subject string

// Slot returns the slot that the subject hashes to.
func (s Subject) Slot() Slot {
	if strings.HasPrefix(string(s), ControlPrefix) {
		return ControlSlot
	}
	return Slot(xxhash.Sum64String(string(s)) % Slots)
}

// The subjects that are collections.
const (
	// MailboxPrefix begins the subject of a mailbox's messages, and NoncesPrefix those of its nonces.
	MailboxPrefix, NoncesPrefix = "mailbox/", "mailbox-nonces/"
	// ContentPrefix begins the subject of the pieces of a large message.
	ContentPrefix = "mailbox-content/"
	// SubscriptionRegistry is the subject of the subscriptions that name no patient.
	SubscriptionRegistry Subject = ControlPrefix + "subscriptions"
)

// IsCollection reports whether the subject holds many unrelated records, so that its transactions rarely conflict and
// may run concurrently.
func (s Subject) IsCollection() bool {
	return s == SubscriptionRegistry || s == ProtectionRegister || strings.HasPrefix(string(s), ContentPrefix) ||
		strings.HasPrefix(string(s), MailboxPrefix) || strings.HasPrefix(string(s), NoncesPrefix)
}

const redactedPrefix = "subject#"

// Redacted returns the form of the subject used in logs, a hash of five hexadecimal digits.
//
// Twenty bits are enough to follow one patient through the logs of an incident, but not to identify the patient: about
// a thousand NHS numbers share each value. A longer hash would be reversible, since all 10^9 numbers can be hashed in
// seconds.
func (s Subject) Redacted() string {
	return fmt.Sprintf(redactedPrefix+"%05x", xxhash.Sum64String("log:"+string(s))>>44)
}

// Format implements fmt.Formatter: every verb prints Redacted.
func (s Subject) Format(f fmt.State, _ rune) { fmt.Fprint(f, s.Redacted()) }

// LogValue implements slog.LogValuer.
func (s Subject) LogValue() slog.Value { return slog.StringValue(s.Redacted()) }

// MarshalText implements encoding.TextMarshaler, so that JSON logs are redacted too.
func (s Subject) MarshalText() ([]byte, error) { return []byte(s.Redacted()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It rejects the output of MarshalText, which would be mistaken for
// a different subject. Messages that carry a subject must use a string field.
func (s *Subject) UnmarshalText(text []byte) error {
	if strings.HasPrefix(string(text), redactedPrefix) {
		return errors.New("record: a redacted subject cannot be read back")
	}
	*s = Subject(text)
	return nil
}

var (
	_ fmt.Formatter  = Subject("")
	_ slog.LogValuer = Subject("")
)
