package proxies

import (
	"context"
	"slices"
	"strings"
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
	// maxEndedAtOnce limits the roles that one transaction ends, which bounds its size.
	maxEndedAtOnce = 8

	// retiredTask is the Rest of the task that ends the roles in which a former identity is the proxy.
	retiredTask = "retired"

	// The reasons for which the server ends a role. reasonRetired must not reveal a new identity.
	reasonLapsed  = "ROLE_DEACTIVATED_END_DATE_REACHED"
	reasonDeath   = "ROLE_DEACTIVATED_PATIENT_DECEASED"
	reasonRetired = "ROLE_DEACTIVATED"
)

// review ends an open role if its patient has died or its time is over, and otherwise schedules the next review.
func (r role) review(tx *txn.Tx, patient, proxy person, now time.Time) error {
	if patient.dead {
		return r.deactivate(tx, patient, proxy, reasonDeath, now)
	}
	if end := r.end(patient.birth); now.Before(end) { // the birth date has been corrected
		r.put(tx, end)
		return nil
	}
	return r.deactivate(tx, patient, proxy, reasonLapsed, now)
}

func (r role) deactivate(tx *txn.Tx, patient, proxy person, reason string, now time.Time) error {
	patch{status: inactive, extensions: []*fhir.Value{reasonExtension(reason)}}.applyTo(r.consent)
	return r.save(tx, patient, proxy, now)
}

// due is the task for a role that needs a review, for retiredTask, and for the record with which earlier releases
// continued the work of a death.
func (s *server) due(_ record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	n := fhir.Number(key.Subject)
	return func(ctx context.Context) service.Timer {
		if key.Rest == retiredTask {
			return finishTask(s.endRolesOfProxy(ctx, n))
		}
		patient, failed := loadPerson(ctx, s.env.Store.View, n)
		if isRole(key) {
			var proxy person
			i := slices.IndexFunc(patient.roles, func(r role) bool { return r.key == key })
			if failed == nil && i >= 0 {
				proxy, failed = loadPerson(ctx, s.env.Store.View, patient.roles[i].proxy())
			}
			return func(tx *txn.Tx, key record.Key, now time.Time) error {
				r, err := getRole(tx, key)
				if err != nil || !r.open() {
					return err
				}
				if failed != nil {
					r.put(tx, now.Add(retryAfter))
					return nil
				}
				return r.review(tx, patient, proxy, now)
			}
		}
		for i := 0; i < len(patient.numbers) && failed == nil && patient.dead; i++ { // the death may have been withdrawn
			failed = s.endAll(ctx, patient.numbers[i], "", reasonDeath)
		}
		return finishTask(failed)
	}, nil
}

// finishTask returns the timer that deletes a task, or postpones it if its work failed.
func finishTask(failed error) service.Timer {
	return func(tx *txn.Tx, key record.Key, now time.Time) error {
		if failed != nil {
			scheduleTask(tx, key, now.Add(retryAfter))
		} else {
			tx.BlindDelete(key)
		}
		return nil
	}
}

func scheduleTask(tx *txn.Tx, key record.Key, at time.Time) {
	tx.BlindWrite(record.Write{Key: key, Version: uint64(at.UnixMicro()), Postings: []record.Posting{record.Due(at)}})
}

// endSome ends up to maxEndedAtOnce open roles under the transaction's subject, and reports whether more remain. If
// proxy is set, it ends only that proxy's. Its signals lack the proxy's practice, which is in another shard.
//
// Guard: every new role advances guardKey.
func endSome(tx *txn.Tx, proxy fhir.Number, reason string, now time.Time) (more bool, err error) {
	if tx.Version(guardKey(tx.Subject())) == 0 {
		return false, nil
	}
	patient, err := localPerson(tx)
	if err != nil {
		return false, err
	}
	roles, err := rolesUnder(tx, tx.Subject())
	roles = slices.DeleteFunc(roles, func(r role) bool { return !r.open() || proxy != "" && r.proxy() != proxy })
	for i := 0; i < min(len(roles), maxEndedAtOnce) && err == nil; i++ {
		err = roles[i].deactivate(tx, patient, person{}, reason, now)
	}
	return len(roles) > maxEndedAtOnce, err
}

// endAll repeats endSome under one of a patient's numbers.
func (s *server) endAll(ctx context.Context, patient, proxy fhir.Number, reason string) (err error) {
	for more := true; more && err == nil; {
		now := s.env.Now()
		err = s.env.Store.Update(ctx, record.Subject(patient), func(tx *txn.Tx) (err error) {
			more, err = endSome(tx, proxy, reason, now)
			return err
		})
	}
	return err
}

// endAtDeath implements service.LifeEvents.EndAtDeath.
func endAtDeath(tx *txn.Tx, now time.Time) (more bool, err error) {
	return endSome(tx, "", reasonDeath, now)
}

// retire implements service.LifeEvents.Retire. The roles in which the former identity is the proxy are in other shards,
// so a task ends those. None of them is in force meanwhile, because the number is invalid.
func retire(tx *txn.Tx, now time.Time) (more bool, err error) {
	if more, err = endSome(tx, "", reasonRetired, now); !more {
		scheduleTask(tx, roleTable.Key(tx.Subject(), retiredTask), now)
	}
	return more, err
}

// endRolesOfProxy ends the roles that name an invalid number as their proxy. Those beyond maxFound keep their status.
func (s *server) endRolesOfProxy(ctx context.Context, proxy fhir.Number) error {
	search, err := patientsOf([]byte(proxy))
	if err != nil {
		return err
	}
	result, err := s.env.Store.SearchWithin(ctx, 0, search)
	for i := 0; i < len(result.Matches) && err == nil; i++ {
		err = s.endAll(ctx, fhir.Number(result.Matches[i].Subject), proxy, reasonRetired)
	}
	return err
}

// backfillChildhood schedules the review of a role that ends with childhood, which earlier releases did only for the
// basis parental. The birth date of a merged patient is in another shard, so such a role is reviewed at once.
func backfillChildhood(rec record.Record) (record.Subject, txn.Func) {
	if !isRole(rec.Key) || fhir.StringField(rec.Body, "status") != active {
		return "", nil
	}
	key := roleTable.Key(record.Subject(strings.Clone(string(rec.Key.Subject))), strings.Clone(rec.Key.Rest))
	return key.Subject, func(tx *txn.Tx) error {
		r, err := getRole(tx, key)
		if err != nil || r.status() != active || r.basis() == ownConsent || r.basis() == parental {
			return err
		}
		patient, _, err := tx.Get(people.Key(fhir.Number(key.Subject)))
		if _, merged := people.SupersededBy(patient); merged {
			r.put(tx, r.activated)
		} else if end := r.end(people.DemographicsOf(patient.Body).Birth); end.Before(r.end("")) {
			r.put(tx, end)
		}
		return err
	}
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
	if newest.basis() != restored.basis() && (newest.basis() == parental || restored.basis() == ownConsent) {
		narrower.basis = newest.consent.Get("policyRule")
	}
	if narrower.end != nil || narrower.basis != nil {
		narrower.applyTo(restored.consent)
		restored.put(tx, time.UnixMicro(later.Time))
	}
	return nil
}
