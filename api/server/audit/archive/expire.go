package archive

import (
	"context"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/api/server/audit"
	"vertebra/api/server/backend"
	"vertebra/cluster/background"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

const (
	// heldRecheck is how long a legal hold postpones the expiry of a volume at a time.
	heldRecheck = 7 * 24 * time.Hour
	// periodRecheck is the same for the cluster's period, which may be lowered again.
	periodRecheck = 30 * 24 * time.Hour
	// sealRecheck is how long the expiry of a block waits at a time for the block to be sealed.
	sealRecheck = 24 * time.Hour
)

// PostponeFunc moves a record's timer, and changes nothing else.
type PostponeFunc func(tx *txn.Tx, key record.Key, until time.Time) error

// Timers returns the timer rule of expired blocks.
func Timers(postpone PostponeFunc) map[record.Table]jobapi.TimerFunc {
	rule := func(v record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
		return txn.Run(v, key.Subject, func(tx *txn.Tx) error { return expireBlock(tx, key, now, postpone) })
	}
	return map[record.Table]jobapi.TimerFunc{record.AuditBlocks: rule}
}

// expireBlock deletes a block only if a release before 0.5 wrote it, and its home has yet to start sealing
// blocks. Any other expires with its volume, which heeds the cluster's period and legal holds.
func expireBlock(tx *txn.Tx, key record.Key, now time.Time, postpone PostponeFunc) error {
	block, _, err := tx.Get(key)
	if err != nil {
		return err
	}
	if signed := len(block.Attributes) > 0; signed || tx.Version(chainKey(key.Subject, sealRest)) != 0 {
		return postpone(tx, key, now.Add(sealRecheck))
	}
	tx.Delete(key)
	return nil
}

// expiryOf returns when a volume expires: at the later of its recorded time and the end of a period. Both are rounded
// down to seconds, and no entry may expire early.
func expiryOf(l audit.Link, period time.Duration) time.Time {
	return time.Unix(max(l.Expires, l.Latest+int64(period/time.Second))+1, 0)
}

// reprieve returns until when a volume whose link is due must stay, or the zero time if it may expire.
func (k *Keeper) reprieve(ctx context.Context, keys *audit.Keys, link record.Key) (until time.Time, _ error) {
	period, err := k.period(ctx)
	if err != nil {
		return until, err
	}
	var stored storedVolume
	number, _ := linkNumber(link.Rest)
	err = backend.WithView(ctx, k.Cluster, link.Subject, base.Freshness{}, func(v backend.View) (err error) {
		stored, err = readVolume(v, keys, link.Subject, number)
		return err
	})
	if err != nil || stored.Kind != audit.LinkVolume {
		return until, err
	}
	now := k.Cluster.Now()
	if left := expiryOf(stored.Link, period).Sub(now); left > 0 {
		return now.Add(min(left, periodRecheck)), nil
	}
	patients, err := k.patientsIn(ctx, keys, &stored)
	if err != nil {
		return until, err
	}
	held, err := k.isAnyHeld(ctx, link.Subject, patients)
	if held {
		until = now.Add(heldRecheck)
	}
	return until, err
}

// expiryJob returns the job for a volume's link that is due. The first run records the expiry and deletes the volume
// from the store. If it had moved, a second run deletes its object, to which nothing refers by then.
func (k *Keeper) expiryJob(v record.Reader, key record.Key) (jobapi.Job, error) {
	rec, _, err := v.Get(key)
	if err != nil {
		return nil, err
	}
	state, err := stateOf(rec)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) jobapi.TimerFunc {
		keys, failed := clusterKeys(ctx, k.Cluster)
		var until time.Time
		if failed == nil && state.Expiry != 0 {
			failed = k.removeObject(ctx, state)
		} else if failed == nil {
			until, failed = k.reprieve(ctx, keys, key)
		}
		k.report(chainKey(key.Subject, "delete"), failed)
		return func(v record.Reader, _ record.Key, now time.Time) (record.Mutation, error) {
			return txn.Run(v, key.Subject, func(tx *txn.Tx) error {
				rec, _, err := tx.Get(key)
				switch {
				case err != nil:
					return err
				case failed != nil:
					return putState(tx, rec, state, record.Due(now.Add(checkEvery)))
				case !until.IsZero():
					return putState(tx, rec, state, record.Due(now.Add(max(until.Sub(now), time.Second))))
				case state.Expiry != 0:
					return putState(tx, rec, volumeState{Expiry: state.Expiry})
				}
				return expire(tx, keys, rec, now)
			})
		}
	}, nil
}

// expire records the expiry of a link's volume, and deletes the volume from the store. It leaves the link of a missing
// volume as it is, because an expiry would hide the removal.
func expire(tx *txn.Tx, keys *audit.Keys, link record.Record, now time.Time) error {
	home := tx.Subject()
	number, _ := linkNumber(link.Key.Rest)
	l, signed := keys.OpenLink(home, number, link.Body)
	if signed && now.Unix() <= l.Expires {
		return putState(tx, link, volumeState{}, record.Due(time.Unix(l.Expires+1, 0)))
	}
	rec, found, err := tx.Get(manifestKey(home, l.Latest, number))
	if err != nil || !signed || !found {
		return errors.Join(err, putState(tx, link, volumeState{}))
	}
	state, err := stateOf(rec)
	if err != nil {
		return err
	}
	manifest, err := audit.DecodeManifest(rec.Body)
	if err != nil {
		return err
	}
	state.Expiry, err = appendLink(tx, keys, audit.Link{Kind: audit.LinkExpiry, Time: now.Unix(), Target: number})
	if err != nil {
		return err
	}
	tx.Delete(rec.Key)
	if state.Place != "" {
		return putState(tx, link, state, record.Due(now.Add(time.Millisecond)))
	}
	for i := range manifest {
		tx.BlindDelete(pageKey(home, number, i))
	}
	return putState(tx, link, state)
}

// removeObject deletes the object of an expired volume, unless its place belongs to another cluster.
func (k *Keeper) removeObject(ctx context.Context, state volumeState) error {
	plan, err := readJSON[Plan](ctx, k.Cluster, planKey())
	if err != nil {
		return err
	}
	id, err := k.Objects.Destinations.ClusterID(ctx)
	place, _ := plan.place(state.Place)
	if err != nil || id != place.Cluster && id != place.Heir {
		return err
	}
	defer background.Waiting(ctx).Done()
	folder, err := k.Objects.reach(ctx, place)
	if err != nil {
		return err
	}
	if err := folder.Remove(ctx, state.Object); err != nil {
		return archiveError{err}
	}
	return nil
}
