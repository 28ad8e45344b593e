package identity

import (
	"context"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// nominationTask is the Rest of the follow-up of a patient's changes of nomination. They share it to stay in order.
	nominationTask = "nomination"
	// maxNominationChanges limits the changes in that follow-up, which usually ends within a second.
	maxNominationChanges = 100
)

// onNomination makes the records of a living patient follow her nominations. It reads nothing unless they have changed.
func (s *server) onNomination(tx *txn.Tx, patient *people.Change, now time.Time) (err error) {
	change, changed := patient.Nominations()
	if !changed {
		return nil
	}
	n, more := patient.Number, true
	if record.Subject(n) == tx.Subject() {
		if more, err = s.renominate(tx, change, now); err != nil {
			return err
		}
	}
	merged, err := people.MergeListOf(tx, n)
	if err != nil {
		return err
	}
	f, _, err := followUps.Get(tx, followUps.Key(record.Subject(n), nominationTask))
	if err != nil {
		return err
	}
	pending := len(f.Nominations)
	if !more && len(merged.Numbers) == 0 && pending == 0 {
		return nil
	}
	at := now.UnixMicro()
	if pending > 0 { // it may have come from a node with a faster clock
		at = max(at, f.Nominations[pending-1].At.UnixMicro())
	}
	change.At = time.UnixMicro(at + 1).UTC()
	f.Nominations = append(f.Nominations[max(pending+1-maxNominationChanges, 0):], change)
	f.schedule(tx, n, nominationTask, now)
	return nil
}

// renominate runs the service.LifeEvents.Renominate of all kinds of record.
func (s *server) renominate(tx *txn.Tx, change people.NominationChange, now time.Time) (more bool, err error) {
	for i := range s.Records {
		if move := s.Records[i].Life.Renominate; move != nil {
			unfinished, err := move(tx, change, now)
			if err != nil {
				return false, err
			}
			more = more || unfinished
		}
	}
	return more, nil
}

// afterNominations applies some changes, in order, under all numbers of n's patient.
func (s *server) afterNominations(ctx context.Context, store service.Store, n fhir.Number,
	changes []people.NominationChange) error {
	var all []people.Holder
	err := people.ViewFunc(store.View).Each(ctx, n, func(_ record.Reader, h people.Holder) error {
		all = append(all, h)
		return nil
	})
	if err = ignoreCircle(err); err != nil {
		return err
	}
	for _, h := range all {
		for _, change := range changes {
			if err := s.repeat(ctx, store, h.Number, s.renominateUnder(h, change)); err != nil {
				return err
			}
		}
	}
	return nil
}

// renominateUnder returns the function that applies a change under one number, unless that has since been unmerged,
// erased or replaced by a new identity.
func (s *server) renominateUnder(h people.Holder, change people.NominationChange) service.EndFunc {
	return func(tx *txn.Tx, now time.Time) (more bool, err error) {
		patient, _, err := tx.Get(people.Key(h.Number))
		if err != nil {
			return false, err
		}
		decision, err := people.DecisionOf(tx, h.Number)
		if err != nil {
			return false, err
		}
		into, merged := people.SupersededBy(patient)
		if into != h.Into || decision.IsFinal() {
			return false, nil
		}
		if merged {
			change.Merged = people.FieldsOf(patient.Body).Nominations()
		}
		return s.renominate(tx, change, now)
	}
}
