package prescriptions

import (
	"time"

	"vertebra/storage/record"
)

// MessageID is what a message is recognised by when it comes again: a UUID in upper
// case. Empty: it cannot be.
type MessageID string

// Actor is who did something, and where, as the message says. It is what the log
// keeps and what trackers show.
type Actor struct {
	// Organisation is the ODS code, OrganisationName what it is called.
	Organisation, OrganisationName string
	// Role is the SDS role profile id, User the SDS user id, Name what people say.
	Role, User, Name string
}

// same reports whether two actors are the same person, as far as they say.
func (a Actor) same(b Actor) bool {
	if a.User != "" && b.User != "" {
		return a.User == b.User
	}
	return a.Role == b.Role && a.Organisation == b.Organisation
}

// Course is the course of therapy.
type Course uint8

// The courses, with the treatment type that the Spine calls them by.
const (
	Acute            Course = 1 // 0001
	Repeat           Course = 2 // 0002, repeat prescribing: one issue a message
	RepeatDispensing Course = 3 // 0003
)

// Order is a checked prescription-order message.
type Order struct {
	Message MessageID
	ID      ID
	// LongID is the UUID of Extension-DM-PrescriptionId.
	LongID string
	Person record.Subject
	Course Course
	// Type is the prescription type, such as 0101.
	Type  string
	Items []OrderItem
	// Issues is how many there will be in all: 1 but for repeat dispensing.
	Issues int
	// Written is authoredOn; Start and End are the validity period, zero when it does not say.
	Written, Start, End time.Time
	// SupplyDays is how long an issue lasts.
	SupplyDays int
	// Nominated is the pharmacy's ODS code, empty for none.
	Nominated string
	// SiteType is P1, P2, P3 or 0004.
	SiteType string
	// By is the prescriber. Its organisation is the prescribing site.
	By Actor
	// SignatureFails: the signature is there and does not verify.
	SignatureFails bool
	// Body is the message as it was sent.
	Body []byte
	// Same reports whether the body of another order says that the same be given; nil: all do.
	Same func(body []byte) bool
}

// OrderItem is a line item of an order.
type OrderItem struct {
	// ID is a UUID in upper case.
	ID string
	// Issues is how many issues the item is part of; 0 means all.
	Issues int
	// Code and Medication are the dm+d code and the name.
	Code, Medication string
}

// Cancel is a checked prescription-order-update: it cancels one item.
type Cancel struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	// Item is a UUID in upper case.
	Item                  string
	Reason, ReasonDisplay string
	By                    Actor
	Body                  []byte
}

// Release asks for prescriptions.
type Release struct {
	Message MessageID
	// ID is the prescription; empty for all that are nominated to By.Organisation and ready.
	ID ID
	By Actor
	// Owner and Agent are the pharmacy's Organization and PractitionerRole as sent, kept to
	// tell others with whom the prescription is.
	Owner, Agent []byte
	// Response is the id of the answer. A repeated request has the same.
	Response string
	// Altered reports whether a stored order is not what was signed, where the pharmacy could not tell; nil: none is.
	Altered func(p *Prescription, order []byte) bool
}

// Notification is a checked dispense notification.
type Notification struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	// Release is the id of the release response that it follows; empty when it does not say.
	Release string
	// Replaces is the notification that this one amends.
	Replaces MessageID
	// Status is what the prescription becomes.
	Status Status
	// Issue and Issues are the number of the issue and how many there are, counted from one;
	// 0 when the message does not say.
	Issue, Issues int
	Items         []NotifiedItem
	HandedOver    time.Time
	By            Actor
	Body          []byte
	// Same reports whether the body of another notification says the same; nil: all do.
	Same func(body []byte) bool
}

// NotifiedItem is what a notification says of an item.
type NotifiedItem struct {
	ID     string
	Status ItemStatus
	// Reason is why it was not dispensed.
	Reason string
	// Packs are the products that its lines name, each once.
	Packs []Pack
	// Zero is true if one of its lines has a quantity of zero.
	Zero bool
}

// Return gives a released prescription back.
type Return struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	Release string
	Reason  string
	Issue   int
	By      Actor
}

// Withdraw takes the last dispense notification back.
type Withdraw struct {
	Message      MessageID
	ID           ID
	Person       record.Subject
	Notification MessageID
	Reason       string
	Issue        int
	By           Actor
}

// Claim asks to be paid.
type Claim struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	// Replaces is the claim that this one amends.
	Replaces MessageID
	Issue    int
	By       Actor
	Body     []byte
	// Same reports whether the body of another claim asks for the same; nil: all do.
	Same func(body []byte) bool
}

// Update is what a pharmacy's app tells patients about one item: With Pharmacy,
// Ready to Collect. It is no event of the state machine.
type Update struct {
	// Task is the id of the entry.
	Task     string
	ID       ID
	Person   record.Subject
	Item     string
	Status   string
	Terminal bool
	At       time.Time
	By       Actor
}
