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

// ErrContended means that every attempt conflicted with another change to the registration.
var ErrContended = errors.New("deaths: the registration keeps changing")

// maxAttempts limits the retries after a conflict.
const maxAttempts = 16

// procedure updates one registration on behalf of a request or a timer:
//
//  1. Finish any existing plan.
//  2. Compute the next state, which may require matching.
//  3. Store it with its plan, provided that the registration is unchanged.
//  4. Apply each step in its patient's shard, and then remove it from the plan.
//
// Several procedures may work on one plan concurrently, and any of them may be interrupted.
type procedure struct {
	*server
	store service.Store
	key   record.Key
}

// change stores the state that next returns, unless that is nil, and returns the registration after completing its
// plan. If the request is a retry, first is the status of the original response, and otherwise 0.
func (p procedure) change(ctx context.Context, request record.RequestID, next func(registration) (*registration, error)) (g registration, first int, err error) {
	for range maxAttempts {
		if g, err = p.finishPlan(ctx); err != nil {
			return g, 0, err
		}
		// Even a rejection goes through UpdateOnce, so that a retry gets its original response.
		changed, refusal := next(g)
		if refusal != nil && !service.Is[*fhir.Issue](refusal) {
			return g, 0, refusal
		}
		status, now := 200, p.env.Now()
		if g.version == 0 {
			status = 201
		}
		before, err := p.store.UpdateOnce(ctx, p.key.Subject, request, func(tx *txn.Tx) error {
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
		g, err = p.finishPlan(ctx)
		return g, first, err
	}
	return g, 0, ErrContended
}

// finishPlan completes the registration's plan, and returns the registration.
func (p procedure) finishPlan(ctx context.Context) (g registration, err error) {
	for range maxAttempts + 2*people.MaxHops {
		err = p.store.View(ctx, p.key.Subject, func(r record.Reader) (err error) {
			g, err = readRegistration(r, p.key)
			return err
		})
		if err != nil || len(g.Plan) == 0 {
			return g, err
		}
		var came result
		now := p.env.Now()
		err = p.store.Update(ctx, record.Subject(g.Plan[0].Person), txn.Repeatable(func(tx *txn.Tx) (err error) {
			came, err = p.people.applyStep(tx, g, now)
			return err
		}))
		if err != nil {
			return g, err
		}
		// If the result belongs to a later step, the registration has a later version too, and this write fails.
		g.advance(came)
		err = p.store.Update(ctx, p.key.Subject, txn.Repeatable(func(tx *txn.Tx) error { return g.write(tx, now) }))
		g.version++
		if !errors.Is(err, job.ErrSuperseded) && (err != nil || len(g.Plan) == 0) {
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
	g.Changed, g.Newest, g.Seen, g.Subject, g.DeathDate = now, e.at, appendBounded(g.Seen, e.id), e.subject, e.deathDate
	_, dated := fhir.ParseDay(e.deathDate)
	switch {
	case old.Status == dismissed, old.Status == cancelled && e.update != updateRestored:
	case e.update == updateCancelled:
		g.setStatus(cancelled, "", "")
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
	if found.Doubt != "" { // the back office sees whom the details nearly match
		found.Outcome, found.Person = matching.Matched, found.Doubted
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
	tooEarly := people.DiedBeforeBirth(fhir.StringField(found.Person.Patient, "birthDate"), g.DeathDate)
	switch {
	case g.Person != "" && (!same || tooEarly):
		g.setStatus(unresolved, noLongerFits, "")
	case found.Outcome != matching.Matched:
		g.setStatus(unresolved, string(found.Outcome), "")
	case !dated:
		g.setStatus(unresolved, partialDate, "")
	case other && !same:
		g.setStatus(unresolved, alreadyRegistered, "")
	default:
		doubts, err := p.doubts(ctx, *g, d, found.Person)
		if err != nil {
			return err
		}
		if len(doubts) == 0 && found.Doubt != "" { // the record has changed since the search
			doubts = append(doubts, found.Doubt)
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

// linksOf reports whether any of a patient's NHS numbers is linked to this registration, and whether any is linked to
// another.
func (p procedure) linksOf(ctx context.Context, n fhir.Number, g registration) (same, other bool, err error) {
	err = people.ViewFunc(p.store.View).Each(ctx, n, func(r record.Reader, of people.Holder) error {
		l, _, err := links.Get(r, linkKey(of.Number))
		same, other = same || of.Number == g.Person, other || l.Registration != "" && l.Registration != g.Number
		return err
	})
	return same, other, err
}

// resolve returns the registration after a resolution by the back office.
func (p procedure) resolve(ctx context.Context, g registration, v resolution) (*registration, error) {
	switch {
	case g.version == 0:
		return nil, noRegistration()
	case g.Status != unresolved:
		return nil, conflict("The registration is " + g.Status + ", and only an unresolved one can be resolved")
	}
	g.Changed, g.Way, g.Verdicts = v.At, byHand, appendBounded(g.Verdicts, v)
	if v.Person == "" {
		g.setStatus(dismissed, "", "")
		return &g, nil
	}
	person, err := people.ViewFunc(p.store.View).Survivor(ctx, v.Person)
	if errors.Is(err, people.ErrCircle) || err == nil && (!person.Known || person.Invalidated) {
		return nil, errorCodes.NotFound("No person has this NHS number")
	}
	if err != nil {
		return nil, err
	}
	var birth string
	err = p.store.View(ctx, record.Subject(person.Number), func(r record.Reader) error {
		patient, _, err := r.Get(people.Key(person.Number))
		birth = fhir.StringField(patient.Body, "birthDate")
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
	case people.DiedBeforeBirth(birth, g.DeathDate):
		return nil, conflict("The person was born after the date of death")
	case same:
		person.Number = g.Person
	}
	g.setStatus(matched, "", person.Number)
	return &g, nil
}

// tasks returns the task that finishes an interrupted plan, retries matching, or erases the details of a dismissed
// registration.
func (s *server) tasks() map[record.Table]service.Task {
	return map[record.Table]service.Task{record.DeathRegistrations: func(r record.Reader, key record.Key, now time.Time) (service.Job, error) {
		due, err := readRegistration(r, key)
		p := procedure{s, s.env.Store, key}
		return func(ctx context.Context) service.Timer {
			_, _, err := p.change(ctx, record.RequestID{}, func(g registration) (*registration, error) {
				switch {
				case g.version != due.version: // the plan was finished, or a request intervened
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
			// On success the registration has a new version, which cancels this timer.
			return func(*txn.Tx, record.Key, time.Time) error { return err }
		}, err
	}}
}
