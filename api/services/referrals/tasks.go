package referrals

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

// followUpTask is work that a transaction on a patient's shard leaves for other shards. The zero value ends the
// records under all numbers of a patient who has died.
type followUpTask struct {
	// Free is the slot of the cancelled booking whose id is the task's key, and Of its service.
	Free string `json:"free,omitempty"`
	Of   party  `json:"of,omitzero"`
	// Move completes the move of the record whose placeholder is the task's subject.
	Move bool `json:"move,omitempty"`
	// Purge removes what an expired record left under its placeholder. The task's key ends in the record's id.
	Purge bool `json:"purge,omitempty"`
	// Deleted notes that the service Of has been deleted.
	Deleted bool `json:"deleted,omitempty"`
}

// schedule schedules the task. Tasks are idempotent, so it overwrites one of the same name without a precondition.
func (e followUpTask) schedule(tx *txn.Tx, person record.Subject, name string, at time.Time) {
	taskTable.BlindPut(tx, taskTable.Key(person, name), uint64(at.UnixMicro()), e, record.Due(at))
}

func (s *server) runFollowUp(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
	e, version, err := taskTable.Get(r, key)
	if err == nil && version == 0 {
		err = txn.ErrCorrupt
	}
	return func(ctx context.Context) service.Timer {
		if e.Deleted {
			return s.checkDeletion(ctx, e)
		}
		var err error
		var unfinished bool
		slot := slotKey(e.Of, e.Free)
		if e.Free != "" {
			err = s.env.Store.Update(ctx, slot.Subject, endHold(slot, key.Rest, false))
		} else if e.Move {
			err = s.finishMove(ctx, s.env.Store, lastPart(string(key.Subject)))
		} else if e.Purge {
			left := stateKey(record.Subject(placeholderOf(lastPart(key.Rest))), lastPart(key.Rest))
			err = s.env.Store.Update(ctx, left.Subject, func(tx *txn.Tx) error {
				if _, found, err := tx.Get(left); err != nil || !found {
					return err
				}
				return s.expire(tx, left, now)
			})
		} else {
			var numbers []fhir.Number
			dead := false // the death may have been withdrawn
			err = s.env.Store.Within(0).Each(ctx, fhir.Number(key.Subject), func(r record.Reader, holder people.Holder) error {
				patient, _, err := r.Get(people.Key(holder.Number))
				numbers, dead = append(numbers, holder.Number), dead || holder.Into == "" && people.DeathOf(patient.Body).Dead
				return err
			})
			for i := 0; err == nil && dead && i < len(numbers); i++ {
				var more bool
				err = s.env.Store.Update(ctx, record.Subject(numbers[i]), func(tx *txn.Tx) (err error) {
					more, err = s.endAtDeath(tx, now)
					return err
				})
				unfinished = unfinished || more
			}
		}
		if err == nil && !unfinished {
			return deleteExpired
		}
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			e.schedule(tx, key.Subject, key.Rest, now.Add(retryAfter))
			return nil
		}
	}, err
}

// endAtDeath is the service.EndFunc that revokes the open referrals and cancels the future bookings under one NHS
// number. It frees their slots and notifies both parties.
func (n Config) endAtDeath(tx *txn.Tx, now time.Time) (more bool, err error) {
	// The identity service reaches the merged numbers only once every node is upgraded, but all nodes know this task.
	own := fhir.Number(tx.Subject())
	if slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool { return w.Key == people.Key(own) }) {
		merged, err := people.MergeListOf(tx.Untracked(), own)
		if err != nil {
			return false, err
		}
		if len(merged.Numbers) > 0 {
			followUpTask{}.schedule(tx, tx.Subject(), "death", now)
		}
	}
	return eachToEnd(tx, now, func(old, next state) error {
		if old.hasChoice() { // the referrer learns of it from the worklist
			next.cancel(decision{Reason: "PATIENT_DIED"}, now)
		} else {
			tx.Emit(record.Event{Type: eventEnded, Subject: tx.Subject(), Body: []byte(old.ID)})
		}
		return n.save(tx, old, &next, now)
	})
}

// eachToEnd calls end for each open referral and future booking of the transaction's subject, with the state that ends
// it. It ends at most maxOpen of each kind, and reports whether more remain.
func eachToEnd(tx *txn.Tx, now time.Time, end func(old, next state) error) (more bool, err error) {
	all, err := guardedStates(tx, tx.Subject())
	if err != nil {
		return false, err
	}
	ended := map[string]int{}
	for _, old := range all {
		if !old.current() || old.Kind == appointment && !old.Start.After(now) {
			continue
		}
		if ended[old.Kind] == maxOpen {
			more = true
			continue
		}
		ended[old.Kind]++
		next := old
		next.Status = "revoked"
		if old.Kind == appointment {
			next.Status = "cancelled"
		}
		next.touch(now)
		tx.Require(stateKey(tx.Subject(), old.ID), old.Version)
		if err := end(old, next); err != nil {
			return false, err
		}
	}
	return more, nil
}
