package delivery

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// PauseKey returns the key of the control group record that pauses all webhooks. A restore writes it, so that a copy of
// a cluster does not notify the live cluster's receivers. Signals stay queued during the pause.
func PauseKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "webhooks-paused", Table: record.Settings}
}

// PauseAdvice tells an operator why webhooks are not called.
const PauseAdvice = "webhooks are paused since a restore or a copy of the data directories: " +
	"if this is the live cluster, run vertebra events webhook resume"

// pauseReadTimeout is the timeout for reading the pause record, which blocks a shard's timers.
const pauseReadTimeout = time.Second

// paused reports whether webhooks are paused, by the record or because the node's files were copied. The record is
// written only before a cluster first starts, so a node that has seen it absent need not look again.
func (d *Deliverer) paused(ctx context.Context) (paused bool, err error) {
	if d.Cluster.IsCopy() {
		return true, nil
	}
	if d.tracker.resumed.Load() {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pauseReadTimeout)
	defer cancel()
	err = backend.WithView(ctx, d.Cluster, PauseKey().Subject, base.Freshness{}, func(v backend.View) (err error) {
		_, paused, err = v.Get(PauseKey())
		return err
	})
	if err == nil && !paused {
		d.tracker.resumed.Store(true)
	}
	return paused, err
}

// pauseCheck is how often a paused webhook looks whether the pause has ended, in case resume did not reach it.
const pauseCheck = time.Minute

// postponeHook is the job of a webhook during the pause.
func postponeHook(context.Context) jobapi.TimerFunc {
	return func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
		return txn.Run(v, key.Subject, func(tx *txn.Tx) error { return events.ScheduleHook(tx, now.Add(pauseCheck)) })
	}
}

// pauseNote implements jobapi.Outbox.Note. A pause matters only if there are webhooks.
func (o *Outbox) pauseNote(control record.Reader) (string, error) {
	_, restored, err := control.Get(PauseKey())
	if err != nil {
		return "", err
	}
	if !restored && !o.IsCopy() {
		return "", nil
	}
	hooks, err := events.ListHooks(control, "")
	if len(hooks) == 0 {
		return "", err
	}
	return PauseAdvice, nil
}

// wake makes the next attempt of a webhook due now, if it has failed or was paused. It returns the previous status.
func (d *Deliverer) wake(ctx context.Context, id string, wasPaused bool) (status events.HookStatus, err error) {
	now := d.Cluster.Now()
	err = backend.Update(ctx, d.Cluster, events.HookSubject(id), func(tx *txn.Tx) (err error) {
		status, err = events.ReadHookStatus(tx, tx.Subject())
		if err != nil {
			return err
		}
		resting := wasPaused || status.Failures > 0
		if status.Hook == "" || !resting {
			return nil
		}
		return events.ScheduleHook(tx, now)
	})
	return status, err
}

// resume ends the pause and the backoff of all webhooks, and reports whether they were paused.
func (d *Deliverer) resume(ctx context.Context, _ Request) (a Response, err error) {
	err = backend.Update(ctx, d.Cluster, PauseKey().Subject, func(tx *txn.Tx) error {
		if a.Paused = tx.Version(PauseKey()) != 0; a.Paused {
			tx.Delete(PauseKey())
		}
		return nil
	})
	if err != nil {
		return a, err
	}
	a.Paused = a.Paused || d.Cluster.IsCopy()
	if err := d.Cluster.EndCopy(ctx); err != nil {
		return a, err
	}
	for behind := ""; ; {
		page, _, err := d.listHooks(ctx, behind)
		if err != nil {
			return a, err
		}
		if len(page) == 0 {
			return a, nil
		}
		var waking errgroup.Group
		for _, hook := range page {
			behind = hook.ID
			waking.Go(func() error {
				_, err := d.wake(ctx, hook.ID, a.Paused)
				return err
			})
		}
		if err := waking.Wait(); err != nil {
			return a, err
		}
	}
}
