package summaries

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Alert is a validated POST /AuditEvent.
type Alert struct {
	number fhir.Number
	body   []byte
}

// Subject returns the patient whose summary was viewed.
func (a Alert) Subject() record.Subject { return record.Subject(a.number) }

// RaiseAlert appends an alert unconditionally. An alert does not override the patient's permission.
func RaiseAlert(tx *txn.Tx, a Alert, request record.RequestID) (fhir.Response, error) {
	tx.Append(record.Key{Subject: a.Subject(), Table: record.SummaryAlerts}, a.body)
	return accepted(tx, request, 0), nil
}
