package prescriptions

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/index"
	"vertebra/storage/record"
)

// Shards is what the service needs of the cluster. It is safe for concurrent use.
type Shards interface {
	// View runs look on a linearizable view of the subject's shard.
	View(ctx context.Context, subject record.Subject, look func(record.Reader) error) error
	// Decide runs the rule under the subject's queue at its leader and makes the mutation
	// that it returns. Where the outcome of request is known the rule is not run and the
	// outcome is returned. An error of the rule is returned as it is.
	Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error)
	// Together reports whether two subjects are in one shard for now: a hint.
	Together(a, b record.Subject) bool
	// Unchanged reports whether an error of View or Decide says that nothing was changed, and
	// may not be in the way for long.
	Unchanged(err error) bool
	// Search returns what the matches of the query stand for; more: there are more than its
	// limit, and these are some of them.
	Search(ctx context.Context, q *index.Query) (of []string, more bool, err error)
	// Each runs do for 0 to n-1, several at once, and returns the first error.
	Each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error
	// Wait returns after d, or with the context's error.
	Wait(ctx context.Context, d time.Duration) error
	// Now is the cluster's clock.
	Now() time.Time
	// Random is where attempts come from.
	Random() io.Reader
}

// Service is the rules, run over a cluster. Each method takes a checked message, and
// the id that a retry of its request is recognised by, zero for none. Errors are a
// Refusal, or those of Shards. It is safe for concurrent use.
type Service struct {
	Shards Shards
	// Retained is whom a number stands for that was merged into another, and the person
	// otherwise; nil where numbers are never merged.
	Retained func(ctx context.Context, person record.Subject) (record.Subject, error)
}

func (s Service) retained(ctx context.Context, person record.Subject) (record.Subject, error) {
	if s.Retained == nil {
		return person, nil
	}
	return s.Retained(ctx, person)
}

// same reports whether two numbers are one person's.
func (s Service) same(ctx context.Context, a, b record.Subject) (bool, error) {
	if a == b {
		return true, nil
	}
	one, err := s.retained(ctx, a)
	if err != nil || one == b {
		return one == b, err
	}
	other, err := s.retained(ctx, b)
	return one == other, err
}

// stopAfterDeath stops what is kept under a number that was merged when the person of the
// retained one has died: the record of a death stops only what is in its own shard.
func (s Service) stopAfterDeath(ctx context.Context, person record.Subject) error {
	retained, err := s.retained(ctx, person)
	if err != nil || retained == person {
		return err
	}
	var death death
	err = s.Shards.View(ctx, retained, func(r record.Reader) (err error) {
		death, err = deceased(r, retained)
		return err
	})
	if err != nil || !death.dead {
		return err
	}
	_, err = s.Shards.Decide(ctx, person, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		return Death(r, person, s.Shards.Now())
	})
	return err
}

// Trial is the service as it would answer: it decides, and changes nothing.
func (s Service) Trial() Service {
	s.Shards = trialShards{s.Shards}
	return s
}

// trialShards are those of a Trial.
type trialShards struct{ Shards }

// Decide implements Shards.
func (t trialShards) Decide(ctx context.Context, subject record.Subject, request record.RequestID, rule func(record.Reader) (record.Mutation, error)) (*record.Outcome, error) {
	return t.Shards.Decide(ctx, subject, request, func(r record.Reader) (record.Mutation, error) {
		_, err := rule(r)
		return record.Mutation{}, err
	})
}

// tries bounds how often a call begins again because an order, or the cancellation
// before it, came or went meanwhile.
const tries = 8

// Order takes an order. One for a number that was merged is kept with the number that was
// retained, unless something of its id was kept before.
func (s Service) Order(ctx context.Context, o *Order, request record.RequestID) (_ Result, err error) {
	if o.Person, err = s.retained(ctx, o.Person); err != nil {
		return Result{}, err
	}
	for range tries {
		result, err := s.place(ctx, o.ID, o.Person, request, func(r record.Reader, version uint64) (Decision, error) {
			return order(r, o, version, s.Shards.Now())
		})
		var taken *alias.TakenError
		if !errors.As(err, &taken) {
			return result, err
		}
		same, err := s.same(ctx, taken.Person, o.Person)
		if err != nil {
			return Result{}, err
		}
		if !same {
			if err := s.yield(ctx, o.ID, taken.Person); err != nil {
				return Result{}, err
			}
			continue
		}
		o.Person = taken.Person
		result, err = s.decide(ctx, o.Person, request, func(r record.Reader) (Decision, error) {
			// The id has its record already: the same message again, or a duplicate, or one that was cancelled before
			// it came.
			if _, found, err := load(r, o.ID.key(o.Person)); err != nil || !found {
				return Decision{}, cmp.Or(err, error(NotFound))
			}
			return order(r, o, 0, s.Shards.Now())
		})
		if !errors.Is(err, NotFound) {
			return result, err
		}
	}
	return Result{}, alias.ErrContended
}

// yield makes room for an order where another patient's number was cancelled before
// it: that cancellation was about something else.
func (s Service) yield(ctx context.Context, id ID, person record.Subject) error {
	_, err := s.Shards.Decide(ctx, person, record.RequestID{}, func(r record.Reader) (record.Mutation, error) {
		p, found, err := load(r, id.key(person))
		switch {
		case err != nil || !found:
			return record.Mutation{}, err
		case !p.placeholder():
			return record.Mutation{}, Duplicate
		}
		key := id.key(person)
		return record.Mutation{
			Subject: person, Reads: []record.Read{{Key: key, Version: p.version}}, Writes: []record.Write{{Key: key}},
		}, nil
	})
	return err
}

// Cancel cancels an item, or notes that it will be when the order comes.
func (s Service) Cancel(ctx context.Context, c *Cancel, request record.RequestID) (_ Result, err error) {
	if c.Person, err = s.retained(ctx, c.Person); err != nil {
		return Result{}, err
	}
	for range tries {
		result, err := s.at(ctx, c.ID, c.Person, request, func(r record.Reader, p *Prescription) (Decision, error) {
			return cancel(r, p, c, s.Shards.Now())
		})
		if !errors.Is(err, NotFound) {
			return result, err
		}
		result, err = s.place(ctx, c.ID, c.Person, request, func(r record.Reader, version uint64) (Decision, error) {
			return c.early(version, s.Shards.Now())
		})
		var taken *alias.TakenError
		if !errors.As(err, &taken) {
			return result, err
		}
		// What is kept under the id, shown or not.
		var standing *Prescription
		err = s.Shards.View(ctx, taken.Person, func(r record.Reader) error {
			standing, _, err = load(r, c.ID.key(taken.Person))
			return err
		})
		switch {
		case err != nil:
			return Result{}, err
		case standing == nil: // it has gone meanwhile
		case !standing.Deleted.IsZero():
			return Result{Item: -1, Answer: AnswerUnknown}, nil
		case standing.placeholder() && taken.Person != c.Person:
			return Result{}, OtherPerson
		}
	}
	return Result{}, alias.ErrContended
}

// Release gives one prescription to a pharmacy.
func (s Service) Release(ctx context.Context, c *Release, request record.RequestID) (Result, error) {
	person, err := s.person(ctx, c.ID)
	if err != nil {
		return Result{}, err
	}
	if err := s.stopAfterDeath(ctx, person); err != nil {
		return Result{}, err
	}
	return s.decide(ctx, person, request, func(r record.Reader) (Decision, error) {
		return release(r, Candidate{Person: person, ID: c.ID}, c, false, s.Shards.Now())
	})
}

// Notify takes a dispense notification.
func (s Service) Notify(ctx context.Context, n *Notification, request record.RequestID) (Result, error) {
	return s.at(ctx, n.ID, n.Person, request, func(r record.Reader, p *Prescription) (Decision, error) {
		return notify(r, p, n, s.Shards.Now())
	})
}

// Return takes a prescription back.
func (s Service) Return(ctx context.Context, t *Return, request record.RequestID) (Result, error) {
	return s.at(ctx, t.ID, t.Person, request, func(r record.Reader, p *Prescription) (Decision, error) {
		return giveReturn(r, p, t, s.Shards.Now())
	})
}

// Withdraw takes the last notification back.
func (s Service) Withdraw(ctx context.Context, w *Withdraw, request record.RequestID) (Result, error) {
	return s.at(ctx, w.ID, w.Person, request, func(r record.Reader, p *Prescription) (Decision, error) {
		return withdraw(r, p, w, s.Shards.Now())
	})
}

// Claim takes a claim.
func (s Service) Claim(ctx context.Context, c *Claim, request record.RequestID) (Result, error) {
	return s.at(ctx, c.ID, c.Person, request, func(r record.Reader, p *Prescription) (Decision, error) {
		return claim(r, p, c, s.Shards.Now())
	})
}

// Look runs look on the prescription of an id, in a view that holds it. It returns
// NotFound where there is none, or it is not that of whom it is said to be; empty: it may
// be anybody's.
func (s Service) Look(ctx context.Context, id ID, said record.Subject, look func(record.Reader, *Prescription) error) error {
	person, err := s.person(ctx, id)
	if err != nil {
		return err
	}
	if said != "" {
		if same, err := s.same(ctx, said, person); err != nil || !same {
			return cmp.Or(err, error(NotFound))
		}
	}
	return s.Shards.View(ctx, person, func(r record.Reader) error {
		p, found, err := Load(r, person, id)
		switch {
		case err != nil:
			return err
		case !found || p.placeholder():
			return NotFound
		}
		return look(r, p)
	})
}

// Of runs do over the prescriptions that are kept under a number.
func (s Service) Of(ctx context.Context, person record.Subject, do func(record.Reader, *Prescription) error) error {
	return s.Shards.View(ctx, person, func(r record.Reader) error {
		for one, err := range All(r, person) {
			if err != nil {
				return err
			}
			if err := do(r, one); err != nil {
				return err
			}
		}
		return nil
	})
}

// person is whose prescription an id is: the first half of every call but an order.
func (s Service) person(ctx context.Context, id ID) (person record.Subject, err error) {
	err = s.Shards.View(ctx, id.AliasSubject(), func(r record.Reader) error {
		found := false
		if person, found, err = Person(r, id); err == nil && !found {
			err = NotFound
		}
		return err
	})
	return person, err
}

// at decides about the prescription of an id, of which a message says whose it is.
func (s Service) at(ctx context.Context, id ID, said record.Subject, request record.RequestID, rule func(record.Reader, *Prescription) (Decision, error)) (Result, error) {
	person, err := s.person(ctx, id)
	if err != nil {
		return Result{}, err
	}
	same, err := s.same(ctx, said, person)
	if err != nil {
		return Result{}, err
	}
	return s.decide(ctx, person, request, func(r record.Reader) (Decision, error) {
		p, found, err := Load(r, person, id)
		switch {
		case err != nil:
			return Decision{}, err
		case !found:
			return Decision{}, NotFound
		case !same && p.placeholder(): // another's cancellation of what was never ordered
			return Decision{}, NotFound
		case !same:
			return Decision{}, OtherPerson
		}
		return rule(r, p)
	})
}

// decide has a rule's decision made. A repeated request finds its change in the log:
// the rule is run once more, over what it has changed.
func (s Service) decide(ctx context.Context, person record.Subject, request record.RequestID, rule func(record.Reader) (Decision, error)) (result Result, err error) {
	replay, err := s.Shards.Decide(ctx, person, request, func(r record.Reader) (record.Mutation, error) {
		decision, err := rule(r)
		result = decision.Result
		decision.remember(person, request)
		return decision.Mutation, err
	})
	if err != nil || replay == nil {
		return result, err
	}
	return s.again(ctx, person, rule)
}

// again is the answer to a repeated request. It was made, so that what it says of itself
// is no duplicate: that it finds its own message there is how it should be. Nor does it count
// what has become of it since.
func (s Service) again(ctx context.Context, person record.Subject, rule func(record.Reader) (Decision, error)) (result Result, err error) {
	err = s.Shards.View(ctx, person, func(r record.Reader) error {
		decision, err := rule(r)
		result = decision.Result
		switch {
		case errors.Is(err, Duplicate):
			result, err = Result{Item: -1, Replayed: true}, nil
		case errors.Is(err, ReleaseEnded):
			err = nil
		}
		return err
	})
	return result, err
}

// remember has the outcome of a change remembered under its request.
func (d *Decision) remember(person record.Subject, request record.RequestID) {
	if !d.Mutation.IsZero() {
		d.Mutation.Request, d.Mutation.Outcome = request, record.Outcome{Status: 200, Subject: person}
	}
}

// place makes the record of an id that has none: with its alias, or after it. Make is
// given the record's first version.
func (s Service) place(ctx context.Context, id ID, person record.Subject, request record.RequestID, made func(record.Reader, uint64) (Decision, error)) (result Result, err error) {
	rule := func(r record.Reader, version uint64) (Decision, error) {
		decision, err := made(r, version)
		result = decision.Result
		return decision, err
	}
	placement, err := alias.NewPlacement(alias.Making{
		Name: id.name(), Person: person, Request: request, Exists: alias.OldExists(exists),
		Make: alias.OldMake(func(r record.Reader, _ alias.Name, attempt alias.Attempt) (record.Mutation, error) {
			if _, found, err := load(r, id.key(person)); err != nil || found {
				return record.Mutation{}, err // the placement finds that it exists
			}
			decision, err := rule(r, attempt.Version())
			decision.remember(person, request)
			return decision.Mutation, err
		}),
	}, s.Shards.Random(), s.Shards.Now())
	if err != nil {
		return Result{}, err
	}
	placement.Join(s.Shards.Together)
	if err := s.run(ctx, placement, placement.Ended); err != nil {
		return Result{}, err
	}
	replay, err := placement.Result()
	if err == nil && replay != nil {
		result, err = s.again(ctx, person, func(r record.Reader) (Decision, error) { return made(r, 1) })
	}
	if err != nil {
		// What is left of a failed attempt is tidied by whoever uses the id next, if not now.
		_ = s.run(ctx, placement, func() bool { return false })
	}
	return result, err
}

// exists is an alias.Exists.
func exists(r record.Reader, n alias.Name, person record.Subject, m *record.Mutation) (bool, error) {
	key := record.Key{Subject: person, Table: record.Prescriptions, Rest: n.ID}
	rec, found, err := r.Get(key)
	for i := range m.Reads {
		if m.Reads[i].Key == key {
			return found, err
		}
	}
	m.Reads = append(m.Reads, record.Read{Key: key, Version: rec.Version})
	return found, err
}

// run takes a procedure's steps until it has ended.
func (s Service) run(ctx context.Context, p alias.Procedure, ended func() bool) error {
	for !ended() {
		step, more := p.Next(s.Shards.Now())
		if !more {
			return nil
		}
		if err := s.Shards.Wait(ctx, step.Wait); err != nil {
			return err
		}
		p.Heard(s.Shards.Decide(ctx, step.Subject, step.Request, func(r record.Reader) (record.Mutation, error) { return step.Rule(r) }))
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}
