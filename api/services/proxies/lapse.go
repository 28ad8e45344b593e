package proxies

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// retryAfter is the delay before a review is repeated that could not reach another shard.
	retryAfter = 10 * time.Second
	// maxEndedAtOnce limits the roles that the transaction of a death ends itself, which bounds its size.
	maxEndedAtOnce = 8
)

// review ends an open role if its patient has died or its time is over, and otherwise schedules the next review.
func (r role) review(tx *txn.Tx, patient person, now time.Time) error {
	reason := "ROLE_DEACTIVATED_END_DATE_REACHED"
	if patient.dead {
		reason = "ROLE_DEACTIVATED_PATIENT_DECEASED"
	} else if end := r.end(patient.birth); now.Before(end) { // the birth date has been corrected
		r.put(tx, end)
		return nil
	}
	patch{status: inactive, extensions: []*fhir.Value{reasonExtension(reason)}}.applyTo(r.consent)
	return r.save(tx, patient, now)
}

// due is the task for a role that needs a review, and for the record that scheduleDeath writes.
func (s *server) due(_ record.Reader, key record.Key, now time.Time) (service.Job, error) {
	return func(ctx context.Context) service.Timer {
		patient, failed := loadPerson(ctx, s.env.Store.View, fhir.Number(key.Subject))
		if isRole(key) {
			return func(tx *txn.Tx, key record.Key, now time.Time) error {
				r, _, err := roleTable.Get(tx, key)
				if err != nil || !r.open() {
					return err
				}
				if failed != nil {
					r.put(tx, now.Add(retryAfter))
					return nil
				}
				return r.review(tx, patient, now)
			}
		}
		if failed == nil && patient.dead { // the death may have been withdrawn
			failed = s.endAll(ctx, patient, now)
		}
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			if failed != nil {
				scheduleDeath(tx, key.Subject, now.Add(retryAfter))
			} else {
				tx.BlindDelete(key)
			}
			return nil
		}
	}, nil
}

// endAll ends the open roles of a patient who has died, each in its own transaction.
func (s *server) endAll(ctx context.Context, patient person, now time.Time) error {
	for _, listed := range patient.roles {
		err := s.env.Store.Update(ctx, listed.key.Subject, func(tx *txn.Tx) error {
			r, _, err := roleTable.Get(tx, listed.key)
			if err != nil || !r.open() {
				return err
			}
			return r.review(tx, patient, now)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scheduleDeath schedules endAll for a patient.
func scheduleDeath(tx *txn.Tx, patient record.Subject, at time.Time) {
	tx.BlindWrite(record.Write{
		Key: roleTable.Key(patient, "death"), Version: uint64(at.UnixMicro()), Postings: []record.Posting{record.Due(at)},
	})
}

// endAtDeath is the OnMutation hook. It ends a patient's roles in the transaction that records their death, and leaves
// those under merged numbers, or beyond maxEndedAtOnce, to a task.
func endAtDeath(tx *txn.Tx, now time.Time) error {
	writes := tx.Pending().Writes
	i := slices.IndexFunc(writes, func(w record.Write) bool {
		return w.Key.Table == record.Demographics && people.DeathOf(w.Body).Dead
	})
	if i < 0 {
		return nil
	}
	patient := writes[i].Key.Subject
	merged, err := people.MergeListOf(tx.Untracked(), fhir.Number(patient))
	if err != nil {
		return err
	}
	var roles []role
	if tx.Version(guardKey(patient)) != 0 {
		if roles, err = rolesUnder(tx, patient); err != nil {
			return err
		}
	}
	roles = slices.DeleteFunc(roles, func(r role) bool { return !r.open() })
	if len(merged.Numbers) > 0 || len(roles) > maxEndedAtOnce {
		scheduleDeath(tx, patient, now)
	}
	for _, r := range roles[:min(len(roles), maxEndedAtOnce)] {
		if err := r.review(tx, person{dead: true}, now); err != nil {
			return err
		}
	}
	return nil
}

// reapplyRevocation keeps a point-in-time restore from reviving or prolonging an active role.
func reapplyRevocation(tx *txn.Tx, later record.Record) error {
	if !isRole(later.Key) || later.Version == 0 {
		return nil
	}
	restored, _, err := roleTable.Get(tx, later.Key)
	if err != nil || restored.status() != active {
		return err
	}
	newest, err := roleTable.Value(later)
	if err != nil {
		return err
	}
	if newest.status() != active {
		newest.put(tx, time.UnixMicro(later.Time))
		return nil
	}
	var narrower patch
	if newest.end("").Before(restored.end("")) {
		narrower.end = newest.period().Get("end")
	}
	if newest.basis() == parental && restored.basis() != parental {
		narrower.basis = newest.consent.Get("policyRule")
	}
	if narrower.end != nil || narrower.basis != nil {
		narrower.applyTo(restored.consent)
		restored.put(tx, time.UnixMicro(later.Time))
	}
	return nil
}
