package alias

import (
	"errors"
	"fmt"
	"io"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// placeTries bounds how often a placement begins again, and holdFirst and holdMost
// how long it waits at first and at most for the record of another to come.
const (
	placeTries = 16
	holdFirst  = 5 * time.Millisecond
	holdMost   = 250 * time.Millisecond
)

// ErrContended is returned when others took the id over again and again; nothing
// was made.
var ErrContended = errors.New("alias: the id is contended")

// Making is one record to be made under an id.
type Making struct {
	// Name is the id that the client chose. It is not used where Draw is set.
	Name Name
	// Draw draws an id of the server's, which is at home with the person: alias and record
	// are then one mutation. It is nil for an id of the client's.
	Draw func() (Name, error)
	// Person is whom the record is about.
	Person record.Subject
	// Request is what a retry is recognised by; zero where there is nothing to tell it by.
	Request record.RequestID
	// Exists is how the record is looked for.
	Exists Exists
	// Make is the rule that makes the record, run at the person's leader. The record's first
	// version is Attempt.Version. What the mutation says of the request and of the record
	// not being there is added to it. What it refuses is the placement's end, before it is
	// looked whether the id is taken; no alias is left behind then.
	Make func(*txn.Tx, Name, Attempt) error
}

// Placement makes a record. It is a Procedure.
//
// With an id that is at home with the person, as the server's are, it is one decision. So it is
// with a new id that is in the person's shard for now (Join). With any other it is (DESIGN.md says why that is safe):
//
//	take    the alias, in the shard of the id's own slot
//	refuse  the attempt that the alias names, if it is another's, in that one's shard
//	take    again, from the refused one
//	place   the record, on condition that this attempt is not refused
type Placement struct {
	making Making
	random io.Reader
	begun  time.Time

	phase phase
	// home: alias and record are made in one mutation.
	home bool
	// joined: they are so only because they share a shard, which a split may end.
	joined  bool
	name    Name
	ours    Alias
	held    *Alias
	refused Attempt
	wait    time.Duration
	tries   int
	// refusal is what Make returned when it was run last.
	refusal error

	replay *record.Outcome
	err    error
	sequel Sequel
}

type phase uint8

const (
	phaseTake phase = iota
	phaseRefuse
	phasePlace
	phaseDone
)

// NewPlacement returns the procedure that makes a record. Random makes attempts, now
// is the time of the call.
func NewPlacement(m Making, random io.Reader, now time.Time) (*Placement, error) {
	p := &Placement{making: m, random: random, begun: now, name: m.Name}
	if m.Request.IsZero() {
		// The decision that places the record is remembered in any case: a proposal that
		// comes twice must not make what was deleted in between again.
		if _, err := io.ReadFull(random, p.making.Request[:]); err != nil {
			return nil, fmt.Errorf("alias: no request drawn: %w", err)
		}
	}
	return p, p.renew(now)
}

// Join has alias and record made in one mutation if together reports that their subjects are in
// one shard. It is called before the first step. The report is a hint: the view of the decision has the
// last word, and where that does not cover the alias the placement takes its usual steps.
func (p *Placement) Join(together func(a, b record.Subject) bool) {
	if !p.home && together(p.name.Subject(), p.making.Person) {
		p.home, p.joined, p.phase = true, true, phasePlace
	}
}

// Name is the id that the record is made under.
func (p *Placement) Name() Name { return p.name }

// Result is how the placement ended, once there is no next step: neither outcome nor
// error where the last mutation of Make was made, or the outcome of an earlier request
// with the same id, or an error: TakenError, ErrContended, ErrTooManyRefusals, what
// Make returned, or what deciding gave.
func (p *Placement) Result() (replay *record.Outcome, err error) { return p.replay, p.err }

// Ended reports whether the result is there; what is left then is tidying.
func (p *Placement) Ended() bool { return p.phase == phaseDone }

// renew begins another attempt, of a server's id with another id.
func (p *Placement) renew(now time.Time) (err error) {
	if p.tries++; p.tries > placeTries {
		return ErrContended
	}
	if p.making.Draw != nil {
		if p.name, err = p.making.Draw(); err != nil {
			return err
		}
	}
	// A client's id is at home where it was drawn by the server that it is loaded from. One
	// that is taken over from another attempt goes the long way.
	p.home = p.making.Draw != nil || p.tries == 1 && p.name.AtHome(p.making.Person)
	if p.phase, p.joined = phaseTake, false; p.home {
		p.phase = phasePlace
	}
	p.refused = Attempt{}
	p.ours = Alias{Person: p.making.Person, Until: now.Add(Hold)}
	if _, err := io.ReadFull(p.random, p.ours.Attempt[:]); err != nil {
		return fmt.Errorf("alias: no attempt drawn: %w", err)
	}
	return nil
}

// Next implements Procedure.
func (p *Placement) Next(now time.Time) (Step, bool) {
	switch p.phase {
	case phaseTake:
		p.ours.Until = now.Add(p.wait + Hold)
		return Step{Subject: p.name.Subject(), Func: p.take, Wait: p.wait}, true
	case phaseRefuse:
		return Step{Subject: p.held.Person, Request: p.making.Request, Func: func(tx *txn.Tx) error {
			return refuse(tx, p.name, *p.held, p.making.Exists, now)
		}}, true
	case phasePlace:
		p.refusal = nil
		return Step{Subject: p.making.Person, Request: p.making.Request, Func: p.place}, true
	}
	return p.sequel.Next(now)
}

func (p *Placement) take(tx *txn.Tx) (err error) {
	p.held, err = take(tx, p.name, p.ours, p.refused)
	return err
}

// place is the rule that makes the record.
func (p *Placement) place(tx *txn.Tx) error {
	if p.joined {
		// Check before Make, so that the response for an ID in use does not depend on shard boundaries.
		if view, ok := tx.Untracked().(covering); !ok || !view.Covers(p.name.Subject()) {
			return errApart
		}
		if err := p.unused(tx); err != nil {
			return err
		}
	}
	if p.refusal = p.making.Make(tx, p.name, p.ours.Attempt); p.refusal != nil {
		return p.refusal
	}
	tx.SetOutcome(p.making.Request, tx.Pending().Outcome)
	if err := vacant(tx, p.name, p.ours, p.making.Exists); err != nil || !p.home {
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

// covering is a view that can tell whether it has another subject than its own, and as fresh: a split may have
// taken the slot, and under a read lease a view is fresh slot by slot.
type covering interface{ Covers(record.Subject) bool }

// unused returns errElsewhere if the id has an alias.
func (p *Placement) unused(r record.Reader) error {
	_, found, err := Locate(r, p.name)
	if found {
		return errElsewhere
	}
	return err
}

// Heard implements Procedure.
func (p *Placement) Heard(replay *record.Outcome, err error) {
	if p.phase == phaseDone {
		p.sequel.Heard(replay, err)
		return
	}
	var taken *TakenError
	switch {
	case replay != nil:
		p.end(replay, nil, true) // the first time had another attempt
	case errors.Is(err, errHeld):
		// Whoever holds it may have given up by then: look again.
		p.phase, p.wait = phaseTake, min(max(2*p.wait, holdFirst), holdMost)
	case errors.As(err, &taken) && p.making.Draw == nil:
		p.end(nil, err, false)
	case taken != nil, errors.Is(err, errRefused), errors.Is(err, errElsewhere), errors.Is(err, errApart):
		if err := p.renew(p.begun); err != nil {
			p.end(nil, err, false)
		}
	case err != nil:
		p.end(nil, err, p.refusal != nil)
	default:
		switch p.phase {
		case phaseTake:
			p.phase = phasePlace
			if p.held != nil {
				p.phase = phaseRefuse
			}
		case phaseRefuse:
			p.refused, p.phase, p.wait = p.held.Attempt, phaseTake, 0
		case phasePlace:
			p.end(nil, nil, false)
		}
	}
}

// end ends the placement. One that gives up leaves no alias behind that promises a
// record which will not come; where it has come after all, nothing is given up.
func (p *Placement) end(replay *record.Outcome, err error, giveUp bool) {
	if giveUp && p.phase == phasePlace && !p.home {
		p.sequel.Add(NewAbandonment(p.name, Alias{Attempt: p.ours.Attempt, Person: p.making.Person}, p.making.Exists))
	}
	p.phase, p.replay, p.err = phaseDone, replay, err
}
