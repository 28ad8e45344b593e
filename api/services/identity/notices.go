package identity

import (
	"encoding/json"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// workflow is the mailbox workflow of the notices to practices.
	workflow    = "IDENTITY_NOTICE"
	noticeEvent = "identity-notice"
)

// The codes of notices. A new identity sends noticeEnded about the former number and noticeRegister about the new one.
// Neither gives the cause, and any invalidation sends the same noticeEnded.
const (
	noticeUnmerge  = "examine-records"
	noticeEnded    = "registration-ended"
	noticeRegister = "register-patient"
)

func noticeText(code string) string {
	switch code {
	case noticeUnmerge:
		return "These NHS numbers were merged in error, and belong to two people. Examine your records of both, " +
			"and correct any that are filed under the wrong person."
	case noticeEnded:
		return "This NHS number is no longer valid, and its registration with your practice has ended."
	}
	return "Register the patient who has this NHS number with your practice."
}

// notice is a message to practices about the subject of its event. It holds no demographics, so it is also sent for a
// restricted patient.
type notice struct {
	Code      string   `json:"code"`
	Practices []string `json:"practices"`
	// If set, Other is the second patient of an unmerge.
	Other fhir.Number `json:"other,omitempty"`
}

// emit sends the notice atomically with the transaction.
func (n notice) emit(tx *txn.Tx) {
	n.Practices = slices.DeleteFunc(slices.Clone(n.Practices), func(code string) bool { return code == "" })
	if body, err := json.Marshal(n); err == nil && len(n.Practices) > 0 { // strings always encode
		tx.Emit(record.Event{Type: noticeEvent, Subject: tx.Subject(), Body: body})
	}
}

// notify is the Notify hook. It sends each practice a FHIR Communication.
func notify(_ record.Reader, e service.Event) (all []service.Notice, _ error) {
	var n notice
	if e.Type != noticeEvent || json.Unmarshal(e.Body, &n) != nil {
		return nil, nil
	}
	var about *fhir.Value
	if n.Other != "" {
		about = fhir.Array(rest.Reference(people.NumberSystem, string(n.Other)))
	}
	category := fhir.Object("coding", fhir.Array(fhir.Object("system", "urn:vertebra:identity-notice", "code", n.Code)))
	body := fhir.Object("resourceType", "Communication", "status", "completed", "category", fhir.Array(category),
		"subject", rest.Reference(people.NumberSystem, string(e.Subject)), "about", about,
		"payload", fhir.Array(fhir.Object("contentString", noticeText(n.Code)))).JSON()
	for _, practice := range n.Practices {
		all = append(all, service.Notice{
			ID: "identity/" + e.Position + "/" + practice, Organisation: practice, Workflow: workflow,
			ContentType: "application/fhir+json", Subject: n.Code, Body: body,
		})
	}
	return all, nil
}
