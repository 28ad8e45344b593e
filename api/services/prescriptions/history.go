package prescriptions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// History is a prescription's past, for a bulk load.
type History struct {
	ID     ID
	Person record.Subject
	// Messages are in order of arrival, and none is in the future.
	Messages []PastMessage
	// Untrusted makes every release after those messages fail, as for an invalid signature.
	Untrusted bool
}

// PastMessage is a validated message and the time at which it arrived.
type PastMessage struct {
	At time.Time
	// Message is an *Order, a *Cancel, a *Release, a *Return, a *Notification, a *Withdraw or a *Claim.
	Message any
}

// HistoryError means that the rules reject a message of a History.
type HistoryError struct {
	// Index is that of the message.
	Index int
	Err   error
}

// Error implements error.
func (e *HistoryError) Error() string { return fmt.Sprintf("message %d: %v", e.Index, e.Err) }

// Load stores the prescription as it would be now if each message had arrived at its time, and if every timer had fired
// punctually. It writes all of it in one transaction, and emits no events.
//
// It stores nothing if the prescription would have been purged by now, or if the patient already has one with its ID, so
// a load can be repeated and never undoes a later message. It returns a *HistoryError if a message is rejected, and
// Duplicate if the ID belongs to another patient.
func (s Service) Load(ctx context.Context, h *History) error {
	ctx, now := prefetch.With(ctx, h.ID.hint()), s.Shards.Now()
	// A rehearsal ensures that an invalid or purged prescription does not even take its ID.
	if purged, err := h.replay(&overlay{}, 1, now); purged || err != nil {
		return err
	}
	dead, err := s.survivorIsDead(ctx, h.Person)
	if err != nil {
		return err
	}
	if dead {
		return &HistoryError{0, Deceased}
	}
	_, err = s.place(ctx, h.ID, h.Person, record.RequestID{}, func(tx *txn.Tx, version uint64) (Result, error) {
		if _, found, err := load(tx, h.ID.key(h.Person)); found || err != nil { // a proposal was repeated
			return Result{}, err
		}
		o := &overlay{base: tx}
		_, err := h.replay(o, version, now)
		tx.BlindWrite(o.writes...)
		return Result{}, err
	})
	taken, isTaken := errors.AsType[*alias.TakenError](err)
	if !isTaken {
		return err
	}
	if same, err := s.samePatient(ctx, taken.Person, h.Person); same || err != nil {
		return err
	}
	return Duplicate
}

// replay runs the messages and the timers until now, and reports whether the prescription is then due to be purged.
// version is its first version.
func (h *History) replay(o *overlay, version uint64, now time.Time) (purged bool, err error) {
	for i, m := range h.Messages {
		if _, err := h.runTimers(o, m.At); err != nil {
			return false, err
		}
		err := o.run(h.Person, func(tx *txn.Tx) error {
			_, err := h.apply(tx, m, version)
			return err
		})
		_, refused := errors.AsType[Refusal](err)
		if _, held := errors.AsType[*HeldError](err); refused || held {
			return false, &HistoryError{i, err}
		} else if err != nil {
			return false, err
		}
	}
	if h.Untrusted {
		if err := o.run(h.Person, h.distrust); err != nil {
			return false, err
		}
	}
	return h.runTimers(o, now)
}

// distrust marks the prescription's signature as invalid.
func (h *History) distrust(tx *txn.Tx) error {
	p, found, err := load(tx, h.ID.key(h.Person))
	if found {
		p.SignatureFails = true
		p.save(tx)
	}
	return err
}

// runTimers runs the timers that are due until now, except the purge, and reports whether that is due.
func (h *History) runTimers(o *overlay, now time.Time) (purged bool, err error) {
	key := h.ID.key(h.Person)
	for range maxLog { // each timer adds to the log
		p, found, err := load(o, key)
		if err != nil || !found {
			return false, err
		}
		if at, _ := p.nextDue(); at.IsZero() || at.After(now) {
			return false, nil
		}
		if !p.Deleted.IsZero() {
			return true, nil
		}
		if err := o.run(h.Person, func(tx *txn.Tx) error { return Due(tx, key, now) }); err != nil {
			return false, err
		}
	}
	return false, errNotReplayable
}

// apply runs the rule for one message.
func (h *History) apply(tx *txn.Tx, past PastMessage, version uint64) (Result, error) {
	p, found, err := load(tx, h.ID.key(h.Person))
	if err != nil {
		return Result{}, err
	}
	if id, person := past.names(h.Person); id != h.ID || person != h.Person {
		return Result{}, OtherPerson
	}
	if m, orders := past.Message.(*Order); orders {
		return order(tx, m, version, past.At)
	}
	if m, cancels := past.Message.(*Cancel); cancels && !found {
		return m.createPlaceholder(tx, version, past.At)
	}
	if !found || !p.Deleted.IsZero() {
		return Result{}, NotFound
	}
	switch m := past.Message.(type) {
	case *Cancel:
		return cancel(tx, p, m, past.At)
	case *Release:
		return release(tx, Candidate{Person: h.Person, ID: h.ID}, m, false, past.At)
	case *Return:
		return applyReturn(tx, p, m, past.At)
	case *Notification:
		return notify(tx, p, m, past.At)
	case *Withdraw:
		return withdraw(tx, p, m, past.At)
	}
	return claim(tx, p, past.Message.(*Claim), past.At)
}

// names returns the prescription and the patient that a message names. A release names no patient, and so concerns the
// given one.
func (past PastMessage) names(person record.Subject) (ID, record.Subject) {
	switch m := past.Message.(type) {
	case *Order:
		return m.ID, m.Person
	case *Cancel:
		return m.ID, m.Person
	case *Release:
		return m.ID, person
	case *Return:
		return m.ID, m.Person
	case *Notification:
		return m.ID, m.Person
	case *Withdraw:
		return m.ID, m.Person
	case *Claim:
		return m.ID, m.Person
	}
	return "", ""
}
