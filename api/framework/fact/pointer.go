package fact

import (
	"encoding/json"

	"vertebra/storage/record"
)

// PointerChange reports that a client has created, changed or deleted a pointer. Its Detail is a Pointer.
const PointerChange = "nrl-pointer-change"

// The actions on a pointer.
const (
	PointerCreated    = "CREATE"
	PointerSupersedes = "SUPERSEDE"
	PointerUpdated    = "UPDATE"
	PointerDeleted    = "DELETE"
)

// Pointer describes a change to a pointer.
type Pointer struct {
	Action string `json:"action"`
	ID     string `json:"id"`
	// Number is the NHS number under which the pointer is stored, also when the fact is relayed to another.
	Number string `json:"number"`
	// Type is system|code, and Custodian an ODS code.
	Type      string `json:"type"`
	Custodian string `json:"custodian"`
}

// Event encodes the change for inclusion in a mutation.
func (p Pointer) Event() record.Event {
	detail, _ := json.Marshal(p) // only strings
	return Fact{Kind: PointerChange, Subject: record.Subject(p.Number), Detail: detail}.Event()
}
