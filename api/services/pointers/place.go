package pointers

import (
	"errors"
	"io"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Placement is the Procedure that creates a pointer and deletes those that it supersedes.
//
// It adds two things to an alias.Placement. If the client chose the ID, the relatesTo targets are checked first, so
// that an invalid request reserves no ID. If the patient lacks a target, extra steps find out whether another patient
// has it.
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
	}
	return p.inner.Next(now)
}

func (p *Placement) check(tx *txn.Tx) (err error) {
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

// place writes the pointer. The alias.Placement adds the precondition that it is new.
func (p *Placement) place(tx *txn.Tx, n alias.Name, attempt alias.Attempt) (err error) {
	if p.precondition != nil {
		if err := p.precondition(tx); err != nil {
			return err
		}
	}
	p.targets, err = p.draft.targets(tx, p.requester, p.known)
	if err != nil {
		return err
	}
	id := ID(n.ID)
	tx.SetOutcome(p.request, outcome(p.targets.result(), p.draft.Person, id))
	for _, target := range p.targets.replaced {
		if err := remove(tx, target); err != nil {
			return err
		}
	}
	d := p.draft
	a := attributes{attempt: attempt, created: p.begun, organisation: d.custodian, category: d.category, kind: d.kind}
	tx.BlindWrite(a.write(record.Write{
		Key: pointerKey(d.Person, id), Version: attempt.Version(),
		Body: d.withServerFields(id, p.begun, p.requester.KeepDates).JSON(),
	}))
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
		// The national service gives no diagnostics here.
		p.end(fhir.Response{}, reject(409, "conflict", CodeDuplicateRejected, ""))
	case err != nil:
		p.end(fhir.Response{}, err)
	default:
		id := ID(p.inner.Name().ID)
		p.end(p.targets.result().response(id), nil)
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
}
