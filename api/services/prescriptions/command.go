package prescriptions

import (
	"time"

	"vertebra/api/framework/matching"
	"vertebra/storage/record"
)

// MessageID is an upper-case UUID by which a resent message is recognised. An empty ID matches nothing.
type MessageID string

// Actor is the sender that a message names. It is stored in the log and shown by the trackers.
type Actor struct {
	// Organisation is the ODS code.
	Organisation, OrganisationName string
	// Role is the SDS role profile ID, User is the SDS user ID, and Name is the display name.
	Role, User, Name string
}

// same reports whether two actors are the same user. Without user IDs it compares role and organisation.
func (a Actor) same(b Actor) bool {
	if a.User != "" && b.User != "" {
		return a.User == b.User
	}
	return a.Role == b.Role && a.Organisation == b.Organisation
}

// Course is the course of therapy.
type Course uint8

// The courses of therapy, with their national treatment type codes.
const (
	Acute            Course = 1 // 0001
	Repeat           Course = 2 // 0002, repeat prescribing: one issue per order
	RepeatDispensing Course = 3 // 0003
)

// Order is a validated prescription-order message.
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
	// Issues is the total number of issues. It is 1 except for repeat dispensing.
	Issues int
	// Written is authoredOn. Start and End are the first and the last instant of the validity period, and are zero if
	// absent. End comes from LastValidInstant.
	Written, Start, End time.Time
	// SupplyDays is how long an issue lasts.
	SupplyDays int
	// Nominated is the pharmacy's ODS code, empty for none.
	Nominated string
	// SiteType is P1, P2, P3 or 0004.
	SiteType string
	// By is the prescriber. Its organisation is the prescribing site.
	By Actor
	// SignatureFails reports that the signature is present but invalid.
	SignatureFails bool
	// If set, Rejection is the error for a new order. A retry still succeeds, because its order can be dispensed.
	Rejection error
	// Ownership reports whether the order describes the owner of Person. Application has sent the order.
	Ownership   matching.Ownership
	Application string
	// Body is the message as it was sent.
	Body []byte
	// If set, Same reports whether a stored order has the same content as this one.
	Same func(body []byte) bool

	// survivorIsDead is set if Person was merged into the record of a patient who has died.
	survivorIsDead bool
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

// Cancel is a validated prescription-order-update, which cancels one item.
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

// Release is a pharmacy's request to download prescriptions.
type Release struct {
	Message MessageID
	// ID names the prescription. If it is empty, the request is for those nominated to By.Organisation.
	ID ID
	By Actor
	// Owner and Agent are the pharmacy's Organization and PractitionerRole resources. They are stored so that other
	// callers can learn which pharmacy has the prescription.
	Owner, Agent []byte
	// Response is the ID of the response, which is the same for a retry.
	Response string
	// If set, SignatureFails reports that a stored order fails a check of its signature that is made at each release.
	SignatureFails func(p *Prescription, order []byte) bool
}

// Notification is a validated dispense notification.
type Notification struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	// Release is the ID of the release response, if the message gives one.
	Release string
	// Replaces is the notification that this one amends.
	Replaces MessageID
	// Status is the new status of the issue.
	Status Status
	// Issue is the 1-based issue number, and Issues is the total. Each is 0 if absent.
	Issue, Issues int
	Items         []NotifiedItem
	HandedOver    time.Time
	By            Actor
	Body          []byte
	// If set, Same reports whether a stored notification has the same content as this one.
	Same func(body []byte) bool
}

// NotifiedItem is one item of a dispense notification.
type NotifiedItem struct {
	ID     string
	Status ItemStatus
	// Reason is why it was not dispensed.
	Reason string
	// Packs lists the distinct products of the item's lines.
	Packs []Pack
	// Zero is true if one of its lines has a quantity of zero, and Positive if one has a quantity above zero.
	Zero, Positive bool
}

// Return is a pharmacy's request to return a released prescription.
type Return struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	Release string
	Reason  string
	Issue   int
	By      Actor
	// Sender is the organisation of the caller's token, if it has one.
	Sender string
	Body   []byte
}

// Withdraw is a request to undo the latest dispense notification.
type Withdraw struct {
	Message      MessageID
	ID           ID
	Person       record.Subject
	Notification MessageID
	Reason       string
	Issue        int
	By           Actor
	// Sender is as in Return.
	Sender string
	Body   []byte
}

// Claim is a pharmacy's request for reimbursement.
type Claim struct {
	Message MessageID
	ID      ID
	Person  record.Subject
	// Replaces is the claim that this one amends.
	Replaces MessageID
	Issue    int
	By       Actor
	Body     []byte
	// If set, Same reports whether a stored claim has the same content as this one.
	Same func(body []byte) bool
}

// Update is a pharmacy's progress report for one item, such as "Ready to Collect". It does not change the item's
// status.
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
