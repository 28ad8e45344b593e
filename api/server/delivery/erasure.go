package delivery

import (
	"encoding/json"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Traces returns the traces that remove the queued deliveries and the dead letters about erased people.
func Traces() []service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		var d jobapi.Delivery
		if json.Unmarshal(rec.Body, &d) == nil && events.IsAboutErased(d.Body, erased) {
			tx.Delete(rec.Key)
		}
		return nil
	}
	return []service.Trace{
		{Table: record.OutboxQueue, Urgent: true, Erase: erase}, {Table: record.DeadLetters, Urgent: true, Erase: erase},
	}
}

// isErased reports whether a subject is the NHS number of an erased person. get returns the zero Record for an absent
// one.
func isErased(subject string, get func(record.Key) (record.Record, error)) (bool, error) {
	n, isPatient := fhir.ParseNumber(subject)
	if !isPatient {
		return false, nil
	}
	decision, err := get(people.DecisionKey(n))
	return people.IsErasure(decision.Body), err
}
