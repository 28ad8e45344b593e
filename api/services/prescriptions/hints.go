package prescriptions

import (
	"vertebra/api/framework/people"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// hint lists the records that ordering, releasing or tracking a prescription reads, under its alias or its patient.
func (id ID) hint() *prefetch.Hint { return id.stateHint(id.documentKey(documentOrder)) }

// stateHint is like hint, but lists the given records instead of the order.
func (id ID) stateHint(more ...record.Key) *prefetch.Hint {
	keys := append(id.name().HintKeys(), people.Key(""), people.DecisionKey(""), id.key(""))
	return &prefetch.Hint{Keys: append(keys, more...)}
}

// documentKey returns the key of a document, for a hint.
func (id ID) documentKey(name string) record.Key { return (&Prescription{ID: id}).documentKey(name) }

// trackerHint lists the records that All reads.
var trackerHint = &prefetch.Hint{Selection: visible}

// OrdersHint lists a patient's numbers, the records that All reads, and their orders.
func OrdersHint() *prefetch.Hint {
	order := prefetch.Link{From: record.Prescriptions, To: record.PrescriptionDocuments, Suffix: "/" + documentOrder}
	return &prefetch.Hint{Keys: people.KeysOfEach(), Selection: visible, Links: []prefetch.Link{order}}
}
