package operations

import (
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// timersBackfill returns the backfill that completes the cancellations of repeats, and schedules the ends of validity
// periods, in prescriptions that were stored before release 0.5.
func timersBackfill() service.Backfill {
	readEnd := func(order []byte) time.Time {
		b, _ := message.ReadBundle(order) // a missing order has no end
		return b.ValidityEnd()
	}
	return service.Backfill{Name: "prescription-timers", Table: record.Prescriptions,
		Update: func(rec record.Record) (record.Subject, txn.Func) {
			return rec.Key.Subject, prescriptions.BackfillTimers(rec, readEnd)
		}}
}

// visibleBackfill returns the backfill that lists the visible prescriptions of releases before 0.5 apart from the others.
func visibleBackfill() service.Backfill {
	return service.Backfill{Name: prescriptions.VisibleBackfill, Table: record.Prescriptions,
		Update: func(rec record.Record) (record.Subject, txn.Func) {
			return rec.Key.Subject, prescriptions.BackfillVisible(rec)
		}}
}
