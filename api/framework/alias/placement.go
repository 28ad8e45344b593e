package alias

import (
	"errors"
	"fmt"
	"io"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// placeTries limits the attempts of a placement. minBackoff and maxBackoff bound its backoff while another attempt holds
// the alias.
const (
	placeTries = 16
	minBackoff = 5 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// ErrContended means that other attempts kept taking the ID. No record was created.
var ErrContended = errors.New("alias: the id is contended")

// CreateSpec describes a record to create under a unique ID.
type CreateSpec struct {
	// Name is the ID that the client chose. It is ignored if [CreateSpec.NewID] is set.
	Name Name
	// If set, NewID generates an ID in the patient's slot, so that one transaction writes both the alias and the
	// record.
	NewID func() (Name, error)
	// Person is the subject of the record.
	Person record.Subject
	// Request identifies retries. It may be zero.
	Request record.RequestID
	Exists  Exists
	// Create writes the record, with Attempt.Version as its first version. The placement adds the request ID and the
	// precondition that the ID is free. An error ends the placement before that check, and leaves no alias behind.
	Create func(*txn.Tx, Name, Attempt) error
}

// Placement is the Procedure that creates a record.
//
// It takes one transaction if the ID is in the patient's slot, or is new and currently in the patient's shard (see
// Join). Otherwise the steps are:
//
//  1. Claim the alias, in the shard of the ID.
//  2. If another attempt holds it, fence off that attempt in its patient's shard, and claim the alias again.
//  3. Create the record, provided that this attempt has not been fenced off.
type Placement struct {
	spec   CreateSpec
	random io.Reader
	begun  time.Time

	phase phase
	// colocated is set if one transaction writes both the alias and the record.
	colocated bool
	// joined is set if that relies on a shared shard, which a split may divide.
	joined bool
	name   Name
	ours   Alias
	held   *Alias
	fenced Attempt
	wait   time.Duration
	tries  int
	// createErr is the error from the last run of [CreateSpec.Create].
	createErr error

	replay  *record.Outcome
	err     error
	cleanup Cleanup
}

type phase uint8

const (
	phaseTake phase = iota
	phaseFence
	phasePlace
	phaseDone
)

// NewPlacement returns the procedure that creates a record. random is the source of attempt IDs.
func NewPlacement(m CreateSpec, random io.Reader, now time.Time) (*Placement, error) {
	p := &Placement{spec: m, random: random, begun: now, name: m.Name}
	if m.Request.IsZero() {
		// Always store an outcome, so that a duplicated proposal cannot recreate a record that has since been deleted.
		if _, err := io.ReadFull(random, p.spec.Request[:]); err != nil {
			return nil, fmt.Errorf("alias: generate a request ID: %w", err)
		}
	}
	return p, p.renew(now)
}

// Join uses a single transaction if together reports that the alias and the record are in one shard. Call it before the
// first step. The report is only a hint: if the transaction's view does not cover the alias, the placement takes the
// usual steps.
func (p *Placement) Join(together func(a, b record.Subject) bool) {
	if !p.colocated && together(p.name.Subject(), p.spec.Person) {
		p.colocated, p.joined, p.phase = true, true, phasePlace
	}
}

// Name returns the ID of the record.
func (p *Placement) Name() Name { return p.name }

// Result returns the result of a finished placement. Both values are nil if the record was created. replay is the
// outcome of an earlier request with the same ID. err is a *TakenError, ErrContended, ErrTooManyRefusals, or an error
// from [CreateSpec.Create] or from the store.
func (p *Placement) Result() (replay *record.Outcome, err error) { return p.replay, p.err }

// Ended reports whether the result is available. Any remaining steps only clean up.
func (p *Placement) Ended() bool { return p.phase == phaseDone }

// renew starts another attempt, with a new ID if the server generates it.
func (p *Placement) renew(now time.Time) (err error) {
	if p.tries++; p.tries > placeTries {
		return ErrContended
	}
	if p.spec.NewID != nil {
		if p.name, err = p.spec.NewID(); err != nil {
			return err
		}
	}
	// A client's ID can be in the patient's slot if it was exported from another Vertebra cluster. A takeover always
	// needs the full protocol.
	p.colocated = p.spec.NewID != nil || p.tries == 1 && p.name.InSlotOf(p.spec.Person)
	p.phase, p.joined = phaseTake, false
	if p.colocated {
		p.phase = phasePlace
	}
	p.fenced = Attempt{}
	p.ours = Alias{Person: p.spec.Person, Until: now.Add(Hold)}
	if _, err := io.ReadFull(p.random, p.ours.Attempt[:]); err != nil {
		return fmt.Errorf("alias: generate an attempt ID: %w", err)
	}
	return nil
}

// Next implements Procedure.
func (p *Placement) Next(now time.Time) (Step, bool) {
	switch p.phase {
	case phaseTake:
		p.ours.Until = now.Add(p.wait + Hold)
		return Step{Subject: p.name.Subject(), Func: txn.Repeatable(p.take), Wait: p.wait, Prepares: true}, true
	case phaseFence:
		return Step{Subject: p.held.Person, Request: p.spec.Request, Func: txn.Repeatable(func(tx *txn.Tx) error {
			return fence(tx, p.name, *p.held, p.spec.Exists, now)
		})}, true
	case phasePlace:
		p.createErr = nil
		return Step{Subject: p.spec.Person, Request: p.spec.Request, Func: p.place}, true
	}
	return p.cleanup.Next(now)
}

func (p *Placement) take(tx *txn.Tx) (err error) {
	p.held, err = take(tx, p.name, p.ours, p.fenced)
	return err
}

// place is the transaction function that creates the record.
func (p *Placement) place(tx *txn.Tx) error {
	if p.joined {
		// Check before Make, so that the response for an ID in use does not depend on shard boundaries.
		if view, ok := tx.Untracked().(covering); !ok || !view.Covers(p.name.Subject()) {
			return errOtherShard
		}
		if err := p.unused(tx); err != nil {
			return err
		}
	}
	if p.createErr = p.spec.Create(tx, p.name, p.ours.Attempt); p.createErr != nil {
		return p.createErr
	}
	tx.SetOutcome(p.spec.Request, tx.Pending().Outcome)
	if err := requireVacant(tx, p.name, p.ours, p.spec.Exists); err != nil || !p.colocated {
		return err
	}
	if !p.joined {
		if err := p.unused(tx); err != nil {
			return err
		}
	}
	tx.Put(p.ours.write(p.name))
	return nil
}

// covering is a view that can report whether it is equally fresh for another subject. A split may have moved that
// subject's slot, and read leases apply per slot.
type covering interface{ Covers(record.Subject) bool }

// unused returns errHasAlias if the id has an alias.
func (p *Placement) unused(r record.Reader) error {
	_, found, err := Locate(r, p.name)
	if found {
		return errHasAlias
	}
	return err
}

// OnResult implements Procedure.
func (p *Placement) OnResult(replay *record.Outcome, err error) {
	if p.phase == phaseDone {
		p.cleanup.OnResult(replay, err)
		return
	}
	var taken *TakenError
	switch {
	case replay != nil:
		p.end(replay, nil, true) // the original request used another attempt
	case errors.Is(err, errHeld):
		// The holder may abandon the alias, so wait and check again.
		p.phase, p.wait = phaseTake, max(pacing.Double(p.wait, maxBackoff), minBackoff)
	case errors.As(err, &taken) && p.spec.NewID == nil:
		p.end(nil, err, false)
	case taken != nil, errors.Is(err, errFenced), errors.Is(err, errHasAlias), errors.Is(err, errOtherShard):
		if err := p.renew(p.begun); err != nil {
			p.end(nil, err, false)
		}
	case err != nil:
		p.end(nil, err, p.createErr != nil)
	default:
		switch p.phase {
		case phaseTake:
			p.phase = phasePlace
			if p.held != nil {
				p.phase = phaseFence
			}
		case phaseFence:
			p.fenced, p.phase, p.wait = p.held.Attempt, phaseTake, 0
		case phasePlace:
			p.end(nil, nil, false)
		}
	}
}

// end records the result. If giveUp is set, it schedules the removal of the alias, which is kept if the record turns
// out to exist.
func (p *Placement) end(replay *record.Outcome, err error, giveUp bool) {
	if giveUp && p.phase == phasePlace && !p.colocated {
		p.cleanup.Add(NewAbandonment(p.name, Alias{Attempt: p.ours.Attempt, Person: p.spec.Person}, p.spec.Exists))
	}
	p.phase, p.replay, p.err = phaseDone, replay, err
}
