package quality

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// duplicatesFor returns the other NHS numbers that a response names with an issue. Only the back office sees any,
// because they may belong to other people.
func (s state) duplicatesFor(caller access.Caller, i issue) []fhir.Number {
	backOffice := caller.Mode == access.HealthcareWorker && slices.Contains(caller.Roles, access.BackOfficeRole)
	if i != possibleDuplicate || !backOffice {
		return nil
	}
	return s.Duplicates
}
