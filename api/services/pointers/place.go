package pointers

import (
	"errors"
	"io"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Placement is the Procedure that creates a pointer and deletes those that it supersedes.
//
// It adds two things to an alias.Placement. If the client chose the ID, the relatesTo targets are checked first, so
// that an invalid request reserves no ID. If the patient lacks a target, extra steps find out whether another patient
// has it. A draft that has a successor only deletes its targets.
type Placement struct {
	procedureResult
	draft     Draft
	requester Requester
	request   record.RequestID
	begun     time.Time
	inner     *alias.Placement

	phase, resume phase
	// known records, for each target that was looked up, whether another patient has it.
	known         map[ID]bool
	pendingTarget ID
	found         record.Subject
	targets       targets
	// taken is set if the ID already has a pointer.
	taken *alias.TakenError
	// If set, precondition runs first in the transaction that creates the pointer, and its error ends the procedure.
	precondition txn.Func
}

type phase uint8

const (
	phaseMake phase = iota
	phaseCheck
	phaseLook
	phaseFind
	phaseDiscard
)

// NewPlacement returns the procedure that creates a draft's pointer. A zero request disables deduplication. random is
// the source of pointer and attempt IDs.
func NewPlacement(d Draft, q Requester, request record.RequestID, random io.Reader, now time.Time) (*Placement, error) {
	p := &Placement{draft: d, requester: q, request: request, begun: now, known: map[ID]bool{}}
	making := alias.CreateSpec{Name: d.ID.name(), Person: d.Person, Request: request, Exists: exists, Create: p.place}
	if d.ID == "" {
		making.NewID = func() (alias.Name, error) {
			id, err := NewID(random, q.Organisation(), d.Person)
			return id.name(), err
		}
	} else if len(d.relations) > 0 {
		p.phase = phaseCheck
	}
	var err error
	p.inner, err = alias.NewPlacement(making, random, now)
	return p, err
}

// Join calls alias.Placement.Join, which can save a transaction if the client chose the ID.
func (p *Placement) Join(together func(a, b record.Subject) bool) { p.inner.Join(together) }

// exists is an alias.Exists.
func exists(tx *txn.Tx, n alias.Name, person record.Subject) (bool, error) {
	_, found, err := load(tx, person, ID(n.ID))
	return found, err
}

// Next implements Procedure.
func (p *Placement) Next(now time.Time) (Step, bool) {
	switch {
	case p.done:
		return p.cleanup.Next(now)
	case p.phase == phaseCheck:
		return Step{Subject: p.draft.Person, Request: p.request, Func: p.check}, true
	case p.phase == phaseLook:
		return Step{Subject: AliasSubject(p.pendingTarget), Func: p.locateTarget}, true
	case p.phase == phaseFind:
		return Step{Subject: p.found, Func: p.find}, true
	case p.phase == phaseDiscard:
		return Step{Subject: p.draft.Person, Request: p.request, Func: p.discard}, true
	}
	return p.inner.Next(now)
}

// check validates the draft before an ID is reserved for it.
//
// Later pass: place looks for a successor again.
func (p *Placement) check(tx *txn.Tx) (err error) {
	if err := p.draft.rejectOutdated(tx.Untracked()); err != nil {
		return err
	}
	_, err = p.draft.targets(tx, p.requester, p.known)
	return err
}

func (p *Placement) locateTarget(tx *txn.Tx) (err error) {
	found, _, err := alias.Locate(tx, p.pendingTarget.name())
	p.found = found.Person
	return err
}

func (p *Placement) find(tx *txn.Tx) (err error) {
	_, p.known[p.pendingTarget], err = load(tx, p.found, p.pendingTarget)
	return err
}

// removeTargets checks the precondition and the targets, and deletes those that the draft replaces.
func (p *Placement) removeTargets(tx *txn.Tx) (err error) {
	if p.precondition != nil {
		if err := p.precondition(tx); err != nil {
			return err
		}
	}
	p.targets, err = p.draft.targets(tx, p.requester, p.known)
	if err != nil {
		return err
	}
	for _, target := range p.targets.replaced {
		if err := remove(tx, target); err != nil {
			return err
		}
	}
	return nil
}

// discard is the transaction of a draft that has a successor. Its targets may have been replaced already.
func (p *Placement) discard(tx *txn.Tx) error {
	if err := p.removeTargets(tx); err != nil {
		return err
	}
	for _, target := range p.targets.replaced {
		target.signal(tx, fact.PointerDeleted, target.record.Key)
	}
	for _, id := range p.draft.replacedMerged() { // a supersedeStep deletes these, but the fact needs this shard
		old := p.draft.merged[id]
		e := fact.Pointer{Action: fact.PointerDeleted, ID: string(id), Number: string(old.alias.Person), Type: old.kind,
			Custodian: odsOf(p.draft.custodian)}.Event()
		e.Subject = tx.Subject()
		tx.Emit(e)
	}
	o := outcome(p.targets.result(), p.draft.Person, p.draft.ID)
	o.Version = notStored
	tx.SetOutcome(p.request, o)
	return nil
}

// place writes the pointer. The alias.Placement adds the precondition that it is new.
//
// Guard: a successor deletes the pointer with this ID, so a view that lacks the successor finds the ID in use.
func (p *Placement) place(tx *txn.Tx, n alias.Name, attempt alias.Attempt) (err error) {
	if p.draft.isLoaded {
		err = p.draft.rejectRemoved(tx)
	} else {
		err = p.draft.rejectOutdated(tx.Untracked())
	}
	if err != nil {
		return err
	}
	if err := p.removeTargets(tx); err != nil {
		return err
	}
	id := ID(n.ID)
	tx.SetOutcome(p.request, outcome(p.targets.result(), p.draft.Person, id))
	d := p.draft
	a := attributes{attempt: attempt, created: p.begun, organisation: d.custodian, category: d.category, kind: d.kind}
	tx.BlindWrite(a.write(record.Write{
		Key: pointerKey(d.Person, id), Version: attempt.Version(),
		Body: d.withServerFields(id, p.begun, p.requester.KeepDates).JSON(),
	}))
	switch {
	case d.isLoaded:
		d.putReceipt(tx, attempt.Version())
	case p.targets.any:
		a.signal(tx, fact.PointerSupersedes, pointerKey(d.Person, id))
	default:
		a.signal(tx, fact.PointerCreated, pointerKey(d.Person, id))
	}
	return nil
}

// OnResult implements Procedure.
func (p *Placement) OnResult(replay *record.Outcome, err error) {
	var unknown *unknownTargetError
	switch {
	case p.done:
		p.cleanup.OnResult(replay, err)
	case errors.As(err, &unknown):
		p.resume, p.phase, p.pendingTarget = p.phase, phaseLook, unknown.id
	case errors.Is(err, errOutdated):
		if p.phase == phaseMake { // release the ID
			p.inner.OnResult(nil, err)
			p.cleanup.Add(p.inner)
		}
		p.phase, p.draft.isOutdated = phaseDiscard, true
	case p.phase == phaseMake:
		p.inner.OnResult(replay, err)
		if p.inner.Ended() {
			p.finish(p.inner.Result())
		}
	case replay != nil:
		p.end(replayed(replay))
	case err != nil:
		p.end(fhir.Response{}, err)
	default:
		switch p.phase {
		case phaseCheck:
			p.phase = phaseMake
		case phaseLook:
			p.phase = phaseFind
			if p.found == "" {
				p.known[p.pendingTarget], p.phase = false, p.resume
			}
		case phaseFind:
			p.phase = p.resume
		case phaseDiscard:
			p.end(warnNotStored(p.targets.result().response(p.draft.ID)), nil)
			p.cleanTargets(p.draft.ID)
		}
	}
}

// finish ends the procedure with the result of the alias.Placement, and schedules the cleanup.
func (p *Placement) finish(replay *record.Outcome, err error) {
	p.cleanup.Add(p.inner) // it may have cleanup steps left
	switch {
	case replay != nil:
		p.end(replayed(replay))
	case errors.As(err, &p.taken):
		p.end(fhir.Response{}, idInUse())
	case err != nil:
		p.end(fhir.Response{}, err)
	default:
		id := ID(p.inner.Name().ID)
		p.end(p.targets.result().response(id), nil)
		p.cleanTargets(id)
	}
}

// cleanTargets schedules what remains to be done for the targets of the pointer id.
func (p *Placement) cleanTargets(id ID) {
	for _, target := range p.targets.replaced {
		if old := ID(target.record.Key.Rest); !old.name().InSlotOf(p.draft.Person) {
			p.cleanup.Add(alias.NewRemoval(old.name(), target.alias()))
		}
	}
	for _, old := range p.targets.elsewhere {
		// Only supersede-ignore-delete-fail allows another patient's pointer as a target. Its deletion is a
		// separate transaction, which may fail.
		if old != id {
			p.cleanup.Add(NewDeletion(old, record.RequestID{}))
		}
	}
}
