package events

import (
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Patient returns the NHS number of the patient whose event caused the notification, or "" if it names none.
func (n Notice) Patient() string {
	if len(n.AuditPatients) == 0 {
		return ""
	}
	return n.AuditPatients[0]
}

// IsAboutErased reports whether an encoded notification is about an erased person. A corrupt one is not.
func IsAboutErased(encoded []byte, erased func(number string) bool) bool {
	n, err := DecodeNotice(encoded)
	return err == nil && erased(n.Patient())
}

// HookTrace removes the signals about erased people from the queues of webhooks.
//
// An attempt in progress would remove the signals that it has sent by their count, and so one too many. Moving the
// webhook's timer discards that attempt's result, and the other signals are sent again.
func HookTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, now time.Time) error {
		if !IsAboutErased(rec.Body, erased) {
			return nil
		}
		key := hookKey(rec.Key.Subject)
		s, _, err := hookTable.Get(tx, key)
		s.Overtaken = false // the first signal may be another one now
		hookTable.Put(tx, key, s, record.Due(now.Add(hookMinBackoff)))
		tx.Delete(rec.Key)
		return err
	}
	return service.Trace{Table: record.HookQueues, Urgent: true, Erase: erase}
}

// TransferTrace ends the transfers of large messages about erased people.
func TransferTrace() service.Trace {
	erase := func(tx *txn.Tx, rec record.Record, erased func(string) bool, _ time.Time) error {
		if IsTransfer(rec.Key) && IsAboutErased(rec.Body, erased) {
			tx.Delete(rec.Key)
		}
		return nil
	}
	return service.Trace{Table: record.Hooks, Urgent: true, Erase: erase}
}
