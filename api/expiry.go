package api

import (
	"context"
	"slices"
	"time"

	"vertebra/api/adapter"
	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// heldFor is how long a legal hold postpones a record's expiry at a time.
const heldFor = 24 * time.Hour

// applyLegalHolds wraps the timers and tasks of the tables that a service declares as expiring, so that no service has to
// know about legal holds.
func applyLegalHolds(m *service.Module) {
	for _, kind := range m.Records {
		for _, table := range kind.Retention.Expiring {
			if timer := m.Hooks.Timers[table]; timer != nil {
				m.Hooks.Timers[table] = unlessHeld(timer, false)
			}
			if task := m.Hooks.Tasks[table]; task != nil {
				m.Hooks.Tasks[table] = taskUnlessHeld(task)
			}
		}
	}
}

// taskUnlessHeld is like unlessHeld, for the transaction that ends a task. It also drops the history of a
// deleted record, so an expiring table that keeps history must use a task.
func taskUnlessHeld(task service.Task) service.Task {
	return func(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
		job, err := task(r, key, now)
		return func(ctx context.Context) service.Timer { return unlessHeld(job(ctx), true) }, err
	}
}

// unlessHeld returns a timer that is postponed instead of deleting the record of a patient under a legal hold. If purge is
// set, a deletion also drops the record's history.
func unlessHeld(timer service.Timer, purge bool) service.Timer {
	return func(tx *txn.Tx, key record.Key, now time.Time) error {
		n, isPatient := fhir.ParseNumber(string(key.Subject))
		err := timer(tx, key, now)
		deletes := slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool {
			return w.Key == key && w.Version == 0
		})
		switch {
		case err != nil || !isPatient || !deletes:
			return err
		case tx.Version(people.HoldsKey(n)) != 0:
			*tx = *txn.Begin(tx.Untracked(), tx.Subject()) // discards what the timer has written
			return adapter.Postpone(tx, key, now.Add(heldFor))
		case purge:
			tx.Purge(record.Purge{Scope: record.PurgeRecord, Table: key.Table, Rest: key.Rest})
		}
		return nil
	}
}
