package prescriptions

import "time"

// CancelCode is the response code of a cancellation, from R-0001 to R-0010. Its values are stored.
type CancelCode uint8

// The response codes. All except CodeUnknown are returned in a Bundle.
const (
	NoCancelCode         CancelCode = 0
	CodeCancelled        CancelCode = 1  // R-0001
	CodeMarked           CancelCode = 2  // R-0002: with dispenser, marked for cancellation
	CodeActive           CancelCode = 3  // R-0003: with dispenser, active
	CodeDispensed        CancelCode = 4  // R-0004
	CodeExpired          CancelCode = 5  // R-0005
	CodeAlreadyCancelled CancelCode = 6  // R-0006: already cancelled
	CodeOtherPrescriber  CancelCode = 7  // R-0007: another prescriber has asked
	CodeUnknown          CancelCode = 8  // R-0008: no such prescription or item
	CodeNotDispensed     CancelCode = 10 // R-0010: not dispensed
)

// Code returns the code in the form R-nnnn.
func (a CancelCode) Code() string {
	const digits = "0123456789"
	if a == NoCancelCode {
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

// Result holds the data for the response to a message. A retry gets the same Result, except that Prescription is
// current.
type Result struct {
	// At is when the message took effect, or zero if it had no effect.
	At time.Time
	// Prescription is the state after the change. It is nil for an unknown prescription.
	Prescription *Prescription
	// Issue is the number of the issue that the message was about.
	Issue int
	// Item is the index of a cancellation's item in Prescription.Items, or -1.
	Item int
	// CancelCode is the response code of a cancellation.
	CancelCode CancelCode `json:"Answer"`
	// Holder is the pharmacy of a release, or the one that has an item that was marked for cancellation.
	Holder Holder
	// Response is the id of a release response.
	Response string
	// For a release, Body is the original order, and Items holds the item statuses at that time.
	Body  []byte
	Items []ItemStatus
	// Failed reports that the signature is invalid, and that the prescription was returned immediately.
	Failed bool
	// Replayed reports that the message was a retry, and changed nothing.
	Replayed bool
	// Subsequent holds the indexes of the items that a return cancelled, and whose prescribers are notified.
	Subsequent []int
}

// Refusal is the reason why a message is rejected. Package message converts it to a response.
type Refusal uint8

// The reasons for rejection, with their error codes.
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
	// NoMore: NO_MORE_PRESCRIPTIONS, which has status 200.
	NoMore
	// Duplicate: DUPLICATE_PRESCRIPTION_ID, or status 409 for a repeated Update.
	Duplicate
	// Deceased: PATIENT_DECEASED.
	Deceased
	// NotClaimable: CLAIM_INVALID_NOT_DISPENSED.
	NotClaimable
	// NotTheLast: DISPENSE_AMEND_IDENTIFIER_MISMATCH.
	NotTheLast
	// AmendTooLate: CLAIM_AMEND_PERIOD_ISSUE.
	AmendTooLate
	// InvalidCancellation: R-5888. The message ID was used for another item, or the placeholder is full.
	InvalidCancellation
	// ReleaseEnded: PRESCRIPTION_INVALID_STATE_TRANSITION. The release is repeated, but its issue has since been
	// returned or completed.
	ReleaseEnded
	// NothingHandedOver means that a notification newly reports an item as dispensed, with a quantity of zero.
	NothingHandedOver
	// TooManyChanges: PRESCRIPTION_INVALID_STATE_TRANSITION. The prescription has had MaxChanges.
	TooManyChanges
	endOfRefusals
)

// refusals holds the names used in logs and tests.
var refusals = [endOfRefusals]string{
	NotFound: "not found", OtherPerson: "of another person", InvalidTransition: "invalid transition",
	InvalidItemTransition: "invalid transition of an item", ItemsDiffer: "other items", RepeatsDiffer: "other number of issues",
	AnotherDispenser: "with a dispenser", IsCancelled: "cancelled", IsExpired: "expired", IsDispensed: "dispensed", NoMore: "no more",
	Duplicate: "duplicate", Deceased: "patient deceased", NotClaimable: "not claimable", NotTheLast: "not the last", AmendTooLate: "too late to amend",
	InvalidCancellation: "invalid cancellation", ReleaseEnded: "release ended", NothingHandedOver: "nothing handed over",
	TooManyChanges: "too many changes",
}

// Error implements error.
func (r Refusal) Error() string {
	if r == 0 || r >= endOfRefusals {
		return "prescriptions: refused"
	}
	return "prescriptions: " + refusals[r]
}

// HeldError is AnotherDispenser with the details of that dispenser.
type HeldError struct{ Holder Holder }

// Error implements error. It omits the details.
func (*HeldError) Error() string { return AnotherDispenser.Error() }

// Unwrap returns AnotherDispenser.
func (*HeldError) Unwrap() error { return AnotherDispenser }
