package delivery

import (
	"context"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster"
	"vertebra/storage/record"
)

// PauseKey returns the key of the control group record that pauses all webhooks. A restore writes it, so that a copy of
// a cluster does not notify the live cluster's receivers. Signals stay queued during the pause.
func PauseKey() record.Key {
	return record.Key{Subject: record.ControlPrefix + "webhooks-paused", Table: record.Settings}
}

// pauseReadTimeout is the timeout for reading the pause record, which blocks a shard's timers.
const pauseReadTimeout = time.Second

// paused reports whether webhooks are paused. The record is written only before a cluster first starts, so an old view errs on
// the safe side, and a node that has seen it absent need not look again.
func (d *Deliverer) paused(ctx context.Context) (paused bool, err error) {
	if d.tracker.resumed.Load() {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pauseReadTimeout)
	defer cancel()
	err = backend.WithView(ctx, d.Cluster, PauseKey().Subject, cluster.Freshness{Level: cluster.Bounded, MaxAge: followAge}, func(v backend.View) (err error) {
		_, paused, err = v.Get(PauseKey())
		return err
	})
	if err == nil && !paused {
		d.tracker.resumed.Store(true)
	}
	return paused, err
}

// resume resumes webhooks, and reports whether they were paused.
func (d *Deliverer) resume(ctx context.Context, _ Request) (a Response, err error) {
	err = backend.Update(ctx, d.Cluster, PauseKey().Subject, func(tx *txn.Tx) error {
		if a.Paused = tx.Version(PauseKey()) != 0; a.Paused {
			tx.Delete(PauseKey())
		}
		return nil
	})
	return a, err
}
