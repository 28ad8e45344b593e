package quality

import (
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
)

// duplicateDetails is the part of a response that says with whom a patient may be confused, and why.
type duplicateDetails struct {
	// Duplicates has the other NHS numbers, whether they were found or reported.
	Duplicates []fhir.Number `json:"duplicates,omitempty"`
	Reports    []shownReport `json:"reports,omitempty"`
}

// shownReport is the response form of a report.
type shownReport struct {
	Number       fhir.Number `json:"nhsNumber"`
	Organisation string      `json:"organisation"`
	Reason       string      `json:"reason"`
	Date         string      `json:"date"`
}

// duplicatesFor returns the details that a response has with an issue. Only the back office sees any, because they may
// be about other people.
func (s state) duplicatesFor(caller access.Caller, i issue) (d duplicateDetails) {
	if i != possibleDuplicate || !isBackOffice(caller) {
		return d
	}
	d.Duplicates = slices.Clone(s.Duplicates)
	for _, r := range s.Reports {
		d.Duplicates = appendNew(d.Duplicates, r.Other)
		d.Reports = append(d.Reports, shownReport{r.Other, r.Organisation, r.Reason, r.Day.String()})
	}
	return d
}

func isBackOffice(caller access.Caller) bool {
	return caller.Mode == access.HealthcareWorker && slices.Contains(caller.Roles, access.BackOfficeRole)
}
