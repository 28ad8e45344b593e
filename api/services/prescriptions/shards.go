package prescriptions

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// Shards is the part of the framework that the rules use. It is safe for concurrent use. Tests replace it with a
// deterministic fake.
type Shards interface {
	// These methods come from service.Store.
	View(context.Context, record.Subject, func(record.Reader) error) error
	UpdateOnce(context.Context, record.Subject, record.RequestID, txn.Func) (*record.Outcome, error)
	RunProcedure(context.Context, alias.Procedure) error
	Search(context.Context, *index.Query) (service.SearchResult, error)

	// These methods come from service.Cluster.
	SameShard(a, b record.Subject) bool
	IsRetryable(error) bool

	// Each calls do for 0 to n-1, possibly concurrently, and returns the first error.
	Each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error
	// Now returns the cluster's time.
	Now() time.Time
	// Random returns the source of alias attempts.
	Random() io.Reader
}

// Service runs the rules on a cluster, and is safe for concurrent use. Its methods take a validated message and a
// request ID, which may be zero. They return a [Refusal] or an error from Shards.
type Service struct {
	Shards Shards
	// If set, SurvivingNumber resolves an NHS number to the surviving one.
	SurvivingNumber func(ctx context.Context, person record.Subject) (record.Subject, error)
}

func (s Service) survivingNumber(ctx context.Context, person record.Subject) (record.Subject, error) {
	if s.SurvivingNumber == nil {
		return person, nil
	}
	return s.SurvivingNumber(ctx, person)
}

// samePatient reports whether two NHS numbers belong to the same patient.
func (s Service) samePatient(ctx context.Context, a, b record.Subject) (bool, error) {
	if a == b {
		return true, nil
	}
	one, err := s.survivingNumber(ctx, a)
	if err != nil || one == b {
		return one == b, err
	}
	other, err := s.survivingNumber(ctx, b)
	return one == other, err
}

// survivorIsDead reports whether person is a merged number, and the surviving record has a death.
func (s Service) survivorIsDead(ctx context.Context, person record.Subject) (dead bool, err error) {
	retained, err := s.survivingNumber(ctx, person)
	if err != nil || retained == person {
		return false, err
	}
	err = s.Shards.View(ctx, retained, func(r record.Reader) (err error) {
		dead, err = deceased(r, retained)
		return err
	})
	return dead, err
}

// stopAfterDeath stops the prescriptions under a merged number if the patient has died. A follow-up task of the death
// does that too, but may not have run yet.
func (s Service) stopAfterDeath(ctx context.Context, person record.Subject) error {
	more, err := s.survivorIsDead(ctx, person)
	for more && err == nil {
		ctx := prefetch.With(ctx, nil) // the transaction reads every visible prescription
		_, err = s.Shards.UpdateOnce(ctx, person, record.RequestID{}, txn.Repeatable(func(tx *txn.Tx) (err error) {
			more, err = StopAtDeath(tx, s.Shards.Now())
			return err
		}))
	}
	return err
}

// DryRun returns a Service that runs the transactions of status updates without applying them.
func (s Service) DryRun() Service {
	s.Shards = dryRunShards{s.Shards}
	return s
}

type dryRunShards struct{ Shards }

// UpdateOnce implements Shards. It discards the writes.
func (t dryRunShards) UpdateOnce(ctx context.Context, subject record.Subject, request record.RequestID,
	fn txn.Func) (*record.Outcome, error) {
	return t.Shards.UpdateOnce(ctx, subject, request, func(tx *txn.Tx) error {
		_, err := txn.Run(tx.Untracked(), subject, fn)
		return err
	})
}

// tries limits the retries caused by a concurrent order or early cancellation for the same ID.
const tries = 8

// Order stores an order under the NHS number that it names, unless a record with its ID already exists under another of
// the patient's numbers.
//
// An order under a merged number cannot depend on the surviving record, which is in another shard. If a death is
// recorded there at the same time, the order is accepted, and the identity service then stops it.
func (s Service) Order(ctx context.Context, o *Order, request record.RequestID) (_ Result, err error) {
	ctx = prefetch.With(ctx, o.ID.hint())
	if o.survivorIsDead, err = s.survivorIsDead(ctx, o.Person); err != nil {
		return Result{}, err
	}
	for range tries {
		result, err := s.place(ctx, o.ID, o.Person, request, func(tx *txn.Tx, version uint64) (Result, error) {
			return order(tx, o, version, s.Shards.Now())
		})
		var taken *alias.TakenError
		if !errors.As(err, &taken) {
			return result, err
		}
		same, err := s.samePatient(ctx, taken.Person, o.Person)
		if err != nil {
			return Result{}, err
		}
		if !same {
			if err := s.deletePlaceholder(ctx, o.ID, taken.Person); err != nil {
				return Result{}, err
			}
			continue
		}
		o.Person = taken.Person
		result, err = s.transact(ctx, o.Person, request, func(tx *txn.Tx) (Result, error) {
			// The ID has a record, so this is a retry, a duplicate, or the order for a placeholder.
			if _, found, err := load(tx, o.ID.key(o.Person)); err != nil || !found {
				return Result{}, cmp.Or(err, error(NotFound))
			}
			return order(tx, o, 0, s.Shards.Now())
		})
		if !errors.Is(err, NotFound) {
			return result, err
		}
	}
	return Result{}, alias.ErrContended
}

// deletePlaceholder deletes another patient's placeholder, so that an order can use its ID.
func (s Service) deletePlaceholder(ctx context.Context, id ID, person record.Subject) error {
	_, err := s.Shards.UpdateOnce(ctx, person, record.RequestID{}, txn.Repeatable(func(tx *txn.Tx) error {
		p, found, err := load(tx, id.key(person))
		switch {
		case err != nil || !found:
			return err
		case !p.isPlaceholder():
			return Duplicate
		}
		tx.Delete(id.key(person))
		return nil
	}))
	return err
}

// Cancel cancels an item, or stores the cancellation until the order arrives.
func (s Service) Cancel(ctx context.Context, c *Cancel, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, c.ID.hint())
	for range tries {
		result, err := s.updatePrescription(ctx, c.ID, c.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
			return cancel(tx, p, c, s.Shards.Now())
		})
		if !errors.Is(err, NotFound) {
			return result, err
		}
		result, err = s.place(ctx, c.ID, c.Person, request, func(tx *txn.Tx, version uint64) (Result, error) {
			return c.createPlaceholder(tx, version, s.Shards.Now())
		})
		var taken *alias.TakenError
		if !errors.As(err, &taken) {
			return result, err
		}
		// Examine the record that has the ID, even if it is hidden.
		var standing *Prescription
		err = s.Shards.View(ctx, taken.Person, func(r record.Reader) error {
			standing, _, err = load(r, c.ID.key(taken.Person))
			return err
		})
		switch {
		case err != nil:
			return Result{}, err
		case standing == nil: // removed meanwhile; try again
		case !standing.Deleted.IsZero():
			return Result{Item: -1, CancelCode: CodeUnknown}, nil
		case standing.isPlaceholder():
			if same, err := s.samePatient(ctx, taken.Person, c.Person); err != nil || !same {
				return Result{}, cmp.Or(err, error(OtherPerson))
			}
		}
	}
	return Result{}, alias.ErrContended
}

// Release releases one prescription to a pharmacy.
func (s Service) Release(ctx context.Context, c *Release, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, c.ID.hint())
	person, err := s.person(ctx, c.ID)
	if err != nil {
		return Result{}, err
	}
	if err := s.stopAfterDeath(ctx, person); err != nil {
		return Result{}, err
	}
	return s.transact(ctx, person, request, func(tx *txn.Tx) (Result, error) {
		return release(tx, Candidate{Person: person, ID: c.ID}, c, false, s.Shards.Now())
	})
}

// Notify applies a dispense notification.
func (s Service) Notify(ctx context.Context, n *Notification, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, n.ID.stateHint())
	return s.updatePrescription(ctx, n.ID, n.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
		return notify(tx, p, n, s.Shards.Now())
	})
}

// Return makes a released prescription available again.
func (s Service) Return(ctx context.Context, t *Return, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, t.ID.stateHint())
	return s.updatePrescription(ctx, t.ID, t.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
		return applyReturn(tx, p, t, s.Shards.Now())
	})
}

// Withdraw undoes the latest dispense notification.
func (s Service) Withdraw(ctx context.Context, w *Withdraw, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, w.ID.stateHint())
	return s.updatePrescription(ctx, w.ID, w.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
		return withdraw(tx, p, w, s.Shards.Now())
	})
}

// Claim applies a reimbursement claim.
func (s Service) Claim(ctx context.Context, c *Claim, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, c.ID.stateHint())
	return s.updatePrescription(ctx, c.ID, c.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
		return claim(tx, p, c, s.Shards.Now())
	})
}

// View calls look with a prescription and a view of its patient's records. It returns NotFound if the ID is unknown, or if
// an NHS number is given and belongs to another patient.
func (s Service) View(ctx context.Context, id ID, stated record.Subject, look func(record.Reader, *Prescription) error) error {
	person, err := s.person(ctx, id)
	if err != nil {
		return err
	}
	if stated != "" {
		if same, err := s.samePatient(ctx, stated, person); err != nil || !same {
			return cmp.Or(err, error(NotFound))
		}
	}
	return s.Shards.View(prefetch.With(ctx, id.hint()), person, func(r record.Reader) error {
		p, found, err := loadVisible(r, person, id)
		switch {
		case err != nil:
			return err
		case !found || p.isPlaceholder():
			return NotFound
		}
		p.CatchUp(s.Shards.Now())
		return look(r, p)
	})
}

// ForPatient calls do for each prescription under an NHS number that is neither deleted nor withheld.
func (s Service) ForPatient(ctx context.Context, person record.Subject, do func(record.Reader, *Prescription) error) error {
	return s.Shards.View(prefetch.With(ctx, trackerHint), person, func(r record.Reader) error {
		for one, err := range All(r, person) {
			if err != nil {
				return err
			}
			if one.IsWithheld() {
				continue
			}
			one.CatchUp(s.Shards.Now())
			if err := do(r, one); err != nil {
				return err
			}
		}
		return nil
	})
}

// person returns the NHS number under which a prescription is stored.
func (s Service) person(ctx context.Context, id ID) (person record.Subject, err error) {
	err = s.Shards.View(prefetch.With(ctx, id.hint()), id.aliasSubject(), func(r record.Reader) error {
		found := false
		if person, found, err = patientOf(r, id); err == nil && !found {
			err = NotFound
		}
		return err
	})
	return person, err
}

// updatePrescription runs a rule on a prescription, after checking that it belongs to the patient whom the message names.
func (s Service) updatePrescription(ctx context.Context, id ID, stated record.Subject, request record.RequestID, rule func(*txn.Tx, *Prescription) (Result, error)) (Result, error) {
	person, err := s.person(ctx, id)
	if err != nil {
		return Result{}, err
	}
	same, err := s.samePatient(ctx, stated, person)
	if err != nil {
		return Result{}, err
	}
	return s.transact(ctx, person, request, func(tx *txn.Tx) (Result, error) {
		p, found, err := loadVisible(tx, person, id)
		switch {
		case err != nil:
			return Result{}, err
		case !found:
			return Result{}, NotFound
		case !same && p.isPlaceholder(): // another patient's early cancellation
			return Result{}, NotFound
		case !same:
			return Result{}, OtherPerson
		}
		p.CatchUp(s.Shards.Now())
		return rule(tx, p)
	})
}

// transact runs a rule in a transaction and stores the request's outcome. For a retry it rebuilds the result.
func (s Service) transact(ctx context.Context, person record.Subject, request record.RequestID, rule func(*txn.Tx) (Result, error)) (result Result, err error) {
	replay, err := s.Shards.UpdateOnce(ctx, person, request, func(tx *txn.Tx) (err error) {
		tx.SetOutcome(request, record.Outcome{Status: 200, Subject: person})
		result, err = rule(tx)
		return err
	})
	if err != nil || replay == nil {
		return result, err
	}
	return s.replayResult(ctx, person, rule)
}

// replayResult rebuilds the result of a retry, by running the rule without applying it: the rule finds its own message in the
// log. The request is known to have succeeded, so Duplicate and ReleaseEnded are not errors here.
func (s Service) replayResult(ctx context.Context, person record.Subject, rule func(*txn.Tx) (Result, error)) (result Result, err error) {
	err = s.Shards.View(ctx, person, func(r record.Reader) (err error) {
		tx := txn.Begin(r, person)
		result, err = rule(tx)
		switch _, err = tx.End(err); {
		case errors.Is(err, Duplicate):
			result, err = Result{Item: -1, Replayed: true}, nil
		case errors.Is(err, ReleaseEnded):
			err = nil
		}
		return err
	})
	return result, err
}

// place creates a prescription and the alias of its ID. create receives the record's first version.
func (s Service) place(ctx context.Context, id ID, person record.Subject, request record.RequestID,
	create func(*txn.Tx, uint64) (Result, error)) (result Result, err error) {
	placement, err := alias.NewPlacement(alias.CreateSpec{
		Name: id.name(), Person: person, Request: request,
		Exists: func(tx *txn.Tx, _ alias.Name, owner record.Subject) (bool, error) {
			_, found, err := tx.Get(id.key(owner))
			return found, err
		},
		Create: func(tx *txn.Tx, _ alias.Name, attempt alias.Attempt) (err error) {
			if _, found, err := load(tx, id.key(person)); err != nil || found {
				return err // the placement detects the existing record
			}
			tx.SetOutcome(request, record.Outcome{Status: 200, Subject: person})
			result, err = create(tx, attempt.Version())
			return err
		},
	}, s.Shards.Random(), s.Shards.Now())
	if err != nil {
		return Result{}, err
	}
	placement.Join(s.Shards.SameShard)
	if err := s.Shards.RunProcedure(ctx, placement); err != nil && !placement.Ended() {
		return Result{}, err
	}
	if replay, err := placement.Result(); err != nil || replay == nil {
		return result, err
	}
	return s.replayResult(ctx, person, func(tx *txn.Tx) (Result, error) { return create(tx, 1) })
}
