package demographics

import (
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// person returns the record of a person, as it was got with people.Key, and its attributes. There is an error for a
// number that stands for nobody or for somebody else.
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
