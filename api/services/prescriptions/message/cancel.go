package message

import (
	"cmp"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/services/prescriptions"
)

// cancelReasons maps the cancellation reason codes to their display names.
var cancelReasons = map[string]string{
	"0001": "Prescribing Error", "0002": "Clinical contra-indication", "0003": "Change to medication treatment regime",
	"0004": "Clinical grounds", "0005": "At the Patient's request", "0006": "At the Pharmacist's request",
	"0007": "Notification of Death", "0008": "Patient deducted - other reason", "0009": "Patient deducted - registered with new practice",
}

const cancelReasonSystem = codeSystems + "medicationrequest-status-reason"

// ParseCancel parses and validates a prescription-order-update.
func ParseCancel(b *Bundle) (prescriptions.Cancel, error) {
	cancel, err := readCancel(b)
	return cancel, checkContent(b, err, (*contentCheck).cancellation)
}

// readCancel extracts a cancellation from its message, and checks the fields that it reads.
func readCancel(b *Bundle) (prescriptions.Cancel, error) {
	requests := b.resources("MedicationRequest")
	if err := checkIntent(requests); err != nil {
		return prescriptions.Cancel{}, err
	}
	if len(requests) != 1 {
		return prescriptions.Cancel{}, badValue("The Bundle must contain exactly one MedicationRequest if MessageHeader.eventCoding.code is 'prescription-order-update'.")
	}
	r := requests[0]
	c := prescriptions.Cancel{Item: strings.ToUpper(identifier(r, itemNumberSystem)), By: b.actor(b.resolve(r.Get("requester"), r))}
	if err := cmp.Or(checkCancel(r, c.Item), checkActor(c.By)); err != nil {
		return c, err
	}
	c.Reason = text(r, "statusReason", "coding", "code")
	c.ReasonDisplay = cancelReasons[c.Reason]
	var err error
	if c.Message, err = b.messageID(); err != nil {
		return c, err
	}
	if c.Person, err = b.person(r.Get("subject"), r); err != nil {
		return c, err
	}
	if c.ID, err = shortForm("MedicationRequest", "groupIdentifier", r.Get("groupIdentifier")); err != nil {
		return c, err
	}
	c.Body = b.json()
	return c, nil
}

func checkCancel(r *fhir.Value, item string) error {
	reason := at(r, "statusReason", "coding")
	switch {
	case text(r, "status") != "cancelled":
		return badValue("MedicationRequest.status must be cancelled.")
	case r.Get("statusReason") == nil:
		return badValue("Expected MedicationRequest to have a value for statusReason.")
	case reason.Get("system").Str() != cancelReasonSystem || cancelReasons[reason.Get("code").Str()] == "":
		return badValue("MedicationRequest.statusReason must have a system of '" + cancelReasonSystem + "' and a value from that system.")
	case item == "":
		return missingField("MedicationRequest", "identifier")
	case !fhir.IsUUID(item):
		return invalidValue("MedicationRequest.identifier")
	}
	return nil
}
