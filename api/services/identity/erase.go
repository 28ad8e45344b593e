package identity

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// erasedNumber is one NHS number of a person, as the operator who confirmed the erasure saw it.
type erasedNumber struct {
	Number fhir.Number `json:"number"`
	// Into is the number that it is merged into, and Version that of its Patient.
	Into    fhir.Number `json:"into,omitempty"`
	Version uint64      `json:"version,omitempty"`
}

// eraseSteps returns the steps of an erasure:
//
//  1. Withdraw the surviving number, if it is as the operator saw it. The fence then rejects every new record under it.
//  2. Withdraw each number that is still merged into a withdrawn one.
//  3. Delete the records under the withdrawn numbers, and purge their history.
//  4. Register the erasure. That starts the job that removes its traces, and sends it to the backup destinations.
//
// No legal hold can appear after the plan was made, because placing one changes the locks.
func (p procedure) eraseSteps() []step {
	return []step{{stepCommit, p.withdrawSurvivor}, {"fence", p.withdrawMerged}, {"delete", p.deleteAll},
		{"register", p.register}}
}

func (p procedure) withdrawSurvivor(ctx context.Context) error {
	planned := p.op.Erases[0]
	return p.store.Update(ctx, record.Subject(planned.Number), p.locked(stepCommit, func(tx *txn.Tx) error {
		list, err := people.MergeListOf(tx, planned.Number)
		if err != nil {
			return err
		}
		if tx.Version(people.Key(planned.Number)) != planned.Version || list.Version != p.op.ListVersion {
			return changed()
		}
		return p.withdraw(tx)
	}))
}

// withdrawMerged leaves out a number that a load, which takes no lock, has separated from the person meanwhile.
func (p procedure) withdrawMerged(ctx context.Context) error {
	for _, planned := range p.op.Erases[1:] {
		belongs, err := isErased(ctx, p.store, planned.Into)
		if err == nil && belongs {
			err = p.store.Update(ctx, record.Subject(planned.Number), p.locked("fence", func(tx *txn.Tx) error {
				h, err := people.HolderOf(tx, planned.Number)
				if err != nil || h.Into != planned.Into {
					return err
				}
				return p.withdraw(tx)
			}))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// withdraw replaces the Patient of the transaction's subject with a tombstone, unless it is one. The transaction must
// also write the number's lock.
func (s *server) withdraw(tx *txn.Tx) error {
	decision, err := people.DecisionOf(tx, fhir.Number(tx.Subject()))
	if err != nil || decision.Kind == people.DecidedErasure {
		return err
	}
	people.Decision{Kind: people.DecidedErasure}.Put(tx)
	return s.Patients.Erase(tx)
}

func isErased(ctx context.Context, store service.Store, n fhir.Number) (erased bool, err error) {
	err = store.View(ctx, record.Subject(n), func(r record.Reader) error {
		decision, err := people.DecisionOf(r, n)
		erased = decision.Kind == people.DecidedErasure
		return err
	})
	return erased, err
}

// withdrawn returns those of the operation's numbers that have been withdrawn.
func (p procedure) withdrawn(ctx context.Context) (numbers []string, _ error) {
	for _, planned := range p.op.Erases {
		erased, err := isErased(ctx, p.store, planned.Number)
		if err != nil {
			return nil, err
		}
		if erased {
			numbers = append(numbers, string(planned.Number))
		}
	}
	return numbers, nil
}

// deleteRounds is the number of transactions under one number after which an erasure saves its progress.
const deleteRounds = 32

func (p procedure) deleteAll(ctx context.Context) error {
	numbers, err := p.withdrawn(ctx)
	for i := 0; i < len(numbers) && err == nil; i++ {
		err = p.deleteSome(ctx, p.store, fhir.Number(numbers[i]))
	}
	return err
}

// deleteSome deletes records under a withdrawn number, and returns errStepAgain if any may remain. Once none does, it
// purges their history. Only the tombstone, its decision and the lock stay. It needs no lock, because a withdrawal is
// final.
func (s *server) deleteSome(ctx context.Context, store service.Store, n fhir.Number) error {
	for range deleteRounds {
		deleted := 0
		err := store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
			decision, err := people.DecisionOf(tx, n)
			if err != nil {
				return err
			}
			if decision.Kind != people.DecidedErasure {
				return errors.New("identity: the number to erase has not been withdrawn")
			}
			deleted, err = s.deleteErasable(tx)
			if deleted == 0 {
				tx.Purge(record.Purge{Scope: record.PurgeSubject})
			}
			return err
		})
		if err != nil || deleted == 0 {
			return err
		}
	}
	return errStepAgain
}

// deleteErasable deletes a few records under a withdrawn number, other than those that stay and those in keep.
func (s *server) deleteErasable(tx *txn.Tx, keep ...record.Key) (deleted int, _ error) {
	var tables []record.Table
	for _, kind := range s.erasable {
		tables = append(tables, kind.Tables()...)
	}
	n := fhir.Number(tx.Subject())
	keep = append(keep, people.Key(n), people.DecisionKey(n), lockKey(tx.Subject()))
	return service.DeleteRecords(tx, tables, func(k record.Key) bool { return slices.Contains(keep, k) })
}

func (p procedure) register(ctx context.Context) error {
	numbers, err := p.withdrawn(ctx)
	if err != nil {
		return err
	}
	now := p.env.Now()
	return p.store.Update(ctx, record.ErasureRegister, func(tx *txn.Tx) error {
		e := record.Erasure{ID: cmp.Or(p.op.Erasure, p.id), Time: now.UTC(), Subjects: numbers, Separated: p.op.Separated}
		return p.RegisterErasure(tx, e, now)
	})
}

// touchFreeLock gives the lock of the transaction's subject a new version, so that no operation that was planned earlier
// can acquire it. It fails if an operation holds the lock.
func touchFreeLock(tx *txn.Tx) error {
	l, _, err := locks.Get(tx, lockKey(tx.Subject()))
	if err == nil && l.Operation != "" {
		return busy()
	}
	locks.Put(tx, lockKey(tx.Subject()), lock{})
	return err
}
