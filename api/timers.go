package api

import (
	"context"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/edge"
	"vertebra/storage/record"
)

// applyMutationHooks makes the timers and tasks of all services run the OnMutation hooks, like any other transaction.
func applyMutationHooks(all edge.Services) {
	withHooks := func(timer service.Timer) service.Timer {
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			if err := timer(tx, key, now); err != nil {
				return err
			}
			return all.OnMutation(tx, now)
		}
	}
	for _, s := range all {
		for table, timer := range s.Hooks.Timers {
			s.Hooks.Timers[table] = withHooks(timer)
		}
		for table, task := range s.Hooks.Tasks {
			s.Hooks.Tasks[table] = func(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
				job, err := task(r, key, now)
				return func(ctx context.Context) service.Timer { return withHooks(job(ctx)) }, err
			}
		}
	}
}
