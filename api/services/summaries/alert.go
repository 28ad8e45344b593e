package summaries

import (
	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Alert is a POST /AuditEvent that is right by itself.
type Alert struct {
	number fhir.Number
	body   []byte
}

// Subject is whose summary was looked at.
func (a Alert) Subject() record.Subject { return record.Subject(a.number) }

// Raise decides a POST /AuditEvent that ParseAlert has found right: it is added to the
// person's alerts. Nothing is read: an alert is a fact, whatever else is so. It does not
// open a summary that the person refuses to have seen.
func Raise(tx *txn.Tx, a Alert, request record.RequestID) (fhir.Answer, error) {
	tx.Append(record.Key{Subject: a.Subject(), Table: record.SummaryAlerts}, a.body)
	return accepted(tx, request, 0), nil
}
