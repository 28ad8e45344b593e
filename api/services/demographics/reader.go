package demographics

import (
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// person takes the result of reading a Patient and decodes its attributes. It returns an error if the number is
// unknown, invalidated or superseded.
func person(rec record.Record, found bool, err error) (record.Record, attributes, error) {
	if err != nil {
		return record.Record{}, attributes{}, err
	}
	if !found {
		return record.Record{}, attributes{}, issues.ResourceNotFound()
	}
	a, err := attributesOf(rec)
	if err != nil {
		return record.Record{}, attributes{}, err
	}
	if a.Status.State == people.Invalidated {
		return rec, a, issues.InvalidatedResource()
	}
	return rec, a, a.Status.Moved()
}
