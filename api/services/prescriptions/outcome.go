package prescriptions

import "time"

// Answer is an answer to a cancellation: R-0001 to R-0010 (contract 2.9). The
// numbers are on disk.
type Answer uint8

// The answers that have a Bundle, and AnswerUnknown, which has none.
const (
	NoAnswer          Answer = 0
	AnswerCancelled   Answer = 1  // R-0001
	AnswerMarked      Answer = 2  // R-0002: with dispenser, marked for cancellation
	AnswerActive      Answer = 3  // R-0003: with dispenser, active
	AnswerDispensed   Answer = 4  // R-0004
	AnswerExpired     Answer = 5  // R-0005
	AnswerAlready     Answer = 6  // R-0006: already cancelled
	AnswerOther       Answer = 7  // R-0007: another prescriber has asked
	AnswerUnknown     Answer = 8  // R-0008: no such prescription or item
	AnswerNotDispense Answer = 10 // R-0010: not dispensed
)

// Code is R-nnnn.
func (a Answer) Code() string {
	const digits = "0123456789"
	if a == NoAnswer {
		return ""
	}
	return "R-00" + string(digits[a/10%10]) + string(digits[a%10])
}

// Holder is the pharmacy that has a prescription.
type Holder struct {
	Actor
	// Owner and Agent are its Organization and PractitionerRole as it sent them.
	Owner, Agent []byte
}

// Result is what a message led to, enough to answer it. A message that comes again
// has the same Result, but for Prescription, which is as it is now.
type Result struct {
	// At is when the message had its effect; zero where it had none.
	At time.Time
	// Prescription is as it is after the change; nil where there is none.
	Prescription *Prescription
	// Issue is the number of the issue that the message was about.
	Issue int
	// Item is the place of the item in Prescription.Items that a cancellation was about; -1
	// for none.
	Item int
	// Answer is that to a cancellation.
	Answer Answer
	// Holder is with whom a prescription is that was only marked for cancellation.
	Holder Holder
	// Response is the id of a release response.
	Response string
	// Body is the order as it was sent, of a release, and Items is what its items were then,
	// in the order of Prescription.Items.
	Body  []byte
	Items []ItemStatus
	// Failed: the signature does not verify; the prescription was returned at once.
	Failed bool
	// Replayed: the message was known, nothing was changed.
	Replayed bool
	// Subsequent are the items, by place, that a return has cancelled: those who asked are
	// to be told, but for a death.
	Subsequent []int
}

// Refusal is why a message changes nothing. Its texts and statuses are the edge's.
type Refusal uint8

// The refusals.
const (
	// NotFound: there is no such prescription. RESOURCE_NOT_FOUND.
	NotFound Refusal = iota + 1
	// OtherPerson: the prescription is another patient's. R-5000 for a cancellation.
	OtherPerson
	// InvalidTransition: PRESCRIPTION_INVALID_STATE_TRANSITION.
	InvalidTransition
	// InvalidItemTransition: MEDICATIONREQUEST_INVALID_STATE_TRANSITION.
	InvalidItemTransition
	// ItemsDiffer: MEDICATIONREQUEST_NOT_FOUND.
	ItemsDiffer
	// RepeatsDiffer: MISMATCH_AUTHORISED_REPEAT_COUNT.
	RepeatsDiffer
	// AnotherDispenser: PRESCRIPTION_WITH_ANOTHER_DISPENSER; the error is a HeldError.
	AnotherDispenser
	// IsCancelled, IsExpired, IsDispensed: PRESCRIPTION_CANCELLED, _EXPIRED, _DISPENSED.
	IsCancelled
	IsExpired
	IsDispensed
	// NoMore: NO_MORE_PRESCRIPTIONS, which is no failure.
	NoMore
	// Duplicate: DUPLICATE_PRESCRIPTION_ID; for an Update the same one again (409).
	Duplicate
	// Deceased: PATIENT_DECEASED.
	Deceased
	// NotClaimable: CLAIM_INVALID_NOT_DISPENSED.
	NotClaimable
	// NotTheLast: DISPENSE_AMEND_IDENTIFIER_MISMATCH.
	NotTheLast
	// AmendTooLate: CLAIM_AMEND_PERIOD_ISSUE.
	AmendTooLate
	// InvalidCancellation: its message id is that of another item's, or it is for more items than
	// an order has. R-5888.
	InvalidCancellation
	// ReleaseEnded: the release has come before, and the pharmacy does not have any more what it
	// gave out. PRESCRIPTION_INVALID_STATE_TRANSITION.
	ReleaseEnded
	// NothingHandedOver means that a notification newly reports an item as dispensed, with a quantity of zero.
	NothingHandedOver
	endOfRefusals
)

// refusals names them for logs and tests.
var refusals = [endOfRefusals]string{
	NotFound: "not found", OtherPerson: "of another person", InvalidTransition: "invalid transition",
	InvalidItemTransition: "invalid transition of an item", ItemsDiffer: "other items", RepeatsDiffer: "other number of issues",
	AnotherDispenser: "with a dispenser", IsCancelled: "cancelled", IsExpired: "expired", IsDispensed: "dispensed", NoMore: "no more",
	Duplicate: "duplicate", Deceased: "patient deceased", NotClaimable: "not claimable", NotTheLast: "not the last", AmendTooLate: "too late to amend",
	InvalidCancellation: "invalid cancellation", ReleaseEnded: "release ended", NothingHandedOver: "nothing handed over",
}

// Error implements error. It names nobody.
func (r Refusal) Error() string {
	if r == 0 || r >= endOfRefusals {
		return "prescriptions: refused"
	}
	return "prescriptions: " + refusals[r]
}

// HeldError is the Refusal AnotherDispenser with who that is.
type HeldError struct{ Holder Holder }

// Error implements error. It names nobody.
func (*HeldError) Error() string { return AnotherDispenser.Error() }

// Unwrap makes the error an AnotherDispenser.
func (*HeldError) Unwrap() error { return AnotherDispenser }
