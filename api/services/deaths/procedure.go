package deaths

import (
	"bytes"
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ErrContended: other calls changed the registration again and again.
var ErrContended = errors.New("deaths: the registration keeps changing")

// maxAttempts bounds how often a change begins again because another came between.
const maxAttempts = 16

// procedure changes one registration, for a call or a timer:
//
//  1. finish the plan that is there, if any
//  2. decide the next state, which may take a match
//  3. store it with its plan, on condition that the registration has not changed
//  4. take each step of the plan in its person's shard, and then take it off the plan
//
// Any number of procedures may work on one plan at once, and each may be cut off anywhere.
type procedure struct {
	*server
	steps service.Store
	key   record.Key
}

// change has next decide on the registration as it is, stores what it returns unless that is nil, and returns the registration
// when its plan is done. first is the status that the request was answered with before; 0 where this is its first time.
func (p procedure) change(ctx context.Context, request record.RequestID, next func(registration) (*registration, error)) (g registration, first int, err error) {
	for range maxAttempts {
		if g, err = p.settle(ctx); err != nil {
			return g, 0, err
		}
		// A refusal goes through the decision too: a repeated request is answered as it was before.
		changed, refusal := next(g)
		if refusal != nil && !service.Is[*fhir.Issue](refusal) {
			return g, 0, refusal
		}
		status, now := 200, p.env.Now()
		if g.version == 0 {
			status = 201
		}
		before, err := p.steps.UpdateOnce(ctx, p.key.Subject, request, func(tx *txn.Tx) error {
			if changed == nil {
				return refusal
			}
			tx.SetOutcome(request, record.Outcome{Status: uint16(status), Subject: p.key.Subject})
			return changed.write(tx, now)
		})
		switch {
		case errors.Is(err, job.ErrSuperseded):
			continue
		case err != nil:
			return g, 0, err
		case before != nil:
			first = int(before.Status)
		}
		g, err = p.settle(ctx)
		return g, first, err
	}
	return g, 0, ErrContended
}

// settle returns the registration once it has no plan.
func (p procedure) settle(ctx context.Context) (g registration, err error) {
	for range maxAttempts + 2*people.MaxHops {
		err = p.steps.View(ctx, p.key.Subject, func(r record.Reader) (err error) {
			g, err = readRegistration(r, p.key)
			return err
		})
		if err != nil || len(g.Plan) == 0 {
			return g, err
		}
		var came result
		now := p.env.Now()
		err = p.steps.Update(ctx, record.Subject(g.Plan[0].Person), func(tx *txn.Tx) (err error) {
			came, err = p.people.take(tx, g, now)
			return err
		})
		if err != nil {
			return g, err
		}
		// Where the result is of a later step, the registration has a later version too, and this write is refused.
		g.advance(came)
		err = p.steps.Update(ctx, p.key.Subject, func(tx *txn.Tx) error { return g.write(tx, now) })
		if g.version++; !errors.Is(err, job.ErrSuperseded) && (err != nil || len(g.Plan) == 0) {
			return g, err
		}
	}
	return g, ErrContended
}

// apply returns the state of the registration after an event.
func (p procedure) apply(ctx context.Context, old registration, e event, now time.Time) (*registration, error) {
	g, way := old, later
	if old.version == 0 {
		g.Number, g.Received, way = e.number, now, atOnce
	}
	g.Changed, g.Newest, g.Seen, g.Subject, g.DeathDate = now, e.at, remember(g.Seen, e.id), e.subject, e.deathDate
	_, dated := fhir.ParseDay(e.deathDate)
	switch {
	case old.Status == dismissed, old.Status == cancelled && e.update != updateRestored:
	case e.update == updateCancelled:
		g.become(cancelled, "", "")
	case old.Status == matched && old.Way == byHand && bytes.Equal(old.Subject, g.Subject) && (dated || old.DeathDate == g.DeathDate):
		// The back office has decided whom these details describe, but it has not seen a corrected date.
		var doubts []matching.Doubt
		if old.DeathDate != g.DeathDate {
			var err error
			if doubts, err = p.dateDoubts(ctx, g, g.Person); err != nil {
				return nil, err
			}
		}
		g.confirm(g.Person, doubts)
	default:
		if err := p.match(ctx, &g, e.details, way); err != nil {
			return nil, err
		}
	}
	if old.Status == matched && g.Status == matched && old.DeathDate == g.DeathDate {
		g.Plan = nil
	}
	return &g, nil
}

// match sets the status of a registration from its details. It never moves a recorded death to another person: only the
// back office does that.
func (p procedure) match(ctx context.Context, g *registration, d matching.Details, way string) error {
	found, err := p.matcher.Match(ctx, d)
	if err != nil {
		return err
	}
	person := found.Person.Number
	same, other := false, false
	if found.Outcome == matching.Matched {
		g.Meant = person
		if same, other, err = p.linksOf(ctx, person, *g); err != nil {
			return err
		}
	}
	_, dated := fhir.ParseDay(g.DeathDate)
	tooEarly := isBefore(g.DeathDate, fhir.MemberText(found.Person.Patient, "birthDate"))
	switch {
	case g.Person != "" && (!same || tooEarly):
		g.become(unresolved, noLongerFits, "")
	case found.Outcome != matching.Matched:
		g.become(unresolved, string(found.Outcome), "")
	case !dated:
		g.become(unresolved, partialDate, "")
	case other && !same:
		g.become(unresolved, alreadyRegistered, "")
	default:
		doubts, err := p.doubts(ctx, *g, d, found.Person)
		if err != nil {
			return err
		}
		if same {
			person = g.Person
		} else {
			g.Way = way
		}
		g.confirm(person, doubts)
	}
	return nil
}

// linksOf reports whether a person, under any of their numbers, has this registration, and whether another.
func (p procedure) linksOf(ctx context.Context, n fhir.Number, g registration) (same, other bool, err error) {
	err = people.ViewFunc(p.steps.View).Each(ctx, n, func(r record.Reader, of people.Holder) error {
		l, _, err := links.Get(r, linkKey(of.Number))
		same, other = same || of.Number == g.Person, other || l.Registration != "" && l.Registration != g.Number
		return err
	})
	return same, other, err
}

// resolve returns the registration after a verdict of the back office (contract 2.4).
func (p procedure) resolve(ctx context.Context, g registration, v verdict) (*registration, error) {
	switch {
	case g.version == 0:
		return nil, noRegistration()
	case g.Status != unresolved:
		return nil, conflict("The registration is " + g.Status + ", and only an unresolved one can be resolved")
	}
	g.Changed, g.Way, g.Verdicts = v.At, byHand, remember(g.Verdicts, v)
	if v.Person == "" {
		g.become(dismissed, "", "")
		return &g, nil
	}
	person, err := people.ViewFunc(p.steps.View).Retained(ctx, v.Person)
	if errors.Is(err, people.ErrCircle) || err == nil && (!person.Known || person.Invalidated) {
		return nil, words.NotFound("No person has this NHS number")
	}
	if err != nil {
		return nil, err
	}
	var birth string
	err = p.steps.View(ctx, record.Subject(person.Number), func(r record.Reader) error {
		patient, _, err := r.Get(people.Key(person.Number))
		birth = fhir.MemberText(patient.Body, "birthDate")
		return err
	})
	if err != nil {
		return nil, err
	}
	same, other, err := p.linksOf(ctx, person.Number, g)
	switch {
	case err != nil:
		return nil, err
	case other:
		return nil, conflict("The person has another registration")
	case isBefore(g.DeathDate, birth):
		return nil, conflict("The person was born after the date of death")
	case same:
		person.Number = g.Person
	}
	g.become(matched, "", person.Number)
	return &g, nil
}

// Tasks implements service.Worker. A registration comes due to have its plan finished, to be matched again, or to lose its details.
func (s *server) tasks() map[record.Table]service.Task {
	return map[record.Table]service.Task{record.DeathRegistrations: func(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
		due, err := readRegistration(r, key)
		p := procedure{s, s.env.Store, key}
		return func(ctx context.Context) service.Timer {
			_, _, err := p.change(ctx, record.RequestID{}, func(g registration) (*registration, error) {
				switch {
				case g.version != due.version: // the plan is finished, or a call came first
					return nil, nil
				case g.Status == dismissed:
					g.Subject, g.DeathDate = nil, ""
					for i := range g.Verdicts {
						g.Verdicts[i].Note = ""
					}
					return &g, nil
				}
				details, err := g.details()
				if err == nil {
					err = p.match(ctx, &g, details, later)
				}
				return &g, err
			})
			// Without an error the registration has a new version, and the timer is over before this is asked.
			return func(*txn.Tx, record.Key, time.Time) error { return err }
		}, err
	}}
}
