package prescriptions

import (
	"vertebra/api/framework/people"
	"vertebra/storage/record/prefetch"
)

// hint lists the records that ordering, releasing or tracking a prescription reads, under its alias or its patient.
func (id ID) hint() *prefetch.Hint {
	order := (&Prescription{ID: id}).documentKey(documentOrder)
	return &prefetch.Hint{Keys: append(id.name().HintKeys(), people.Key(""), people.DecisionKey(""), id.key(""), order)}
}
