package identity

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// EraseAgain returns the function that repeats an erasure after a restore has undone it. It heeds no legal hold,
// because the restored ones are older than the erasure. So are the restored merges: it follows none, and first
// separates the patients who are merged into the person but were not erased with them. It fails while an operation
// holds a lock.
func (c Config) EraseAgain(env *service.Env) func(context.Context, record.Erasure) error {
	s := newServer(c, env)
	return func(ctx context.Context, e record.Erasure) error {
		others, err := s.mayBeMergedInto(ctx, e)
		if err != nil {
			return err
		}
		for n, security := range others {
			if err := s.separate(ctx, n, security, e); err != nil {
				return err
			}
		}
		for _, subject := range e.Subjects {
			if err := s.eraseAgain(ctx, fhir.Number(subject)); err != nil {
				return err
			}
		}
		return nil
	}
}

// EraseOffline returns the transaction that takes the next step in erasing its subject again on a stopped node, and
// writes nothing once none is left. EraseAgain must follow. It needs the list of merged numbers, and handles a number
// whose lock is held.
func (c Config) EraseOffline() txn.Func {
	s := newServer(c, nil)
	return func(tx *txn.Tx) error {
		erased, erasedErr := people.IsErased(tx, fhir.Number(tx.Subject()))
		l, _, lockErr := locks.Get(tx, lockKey(tx.Subject()))
		switch err := cmp.Or(erasedErr, lockErr); {
		case err != nil, !erased && l.Operation != "":
			return err
		case !erased:
			return s.withdrawUnlocked(tx)
		}
		_, err := s.deleteErasable(tx, record.Key{Subject: tx.Subject(), Table: people.MergeListTable})
		return err
	}
}

func (s *server) withdrawUnlocked(tx *txn.Tx) error {
	if err := touchFreeLock(tx); err != nil {
		return err
	}
	return s.withdraw(tx)
}

// eraseAgain repeats an erasure under one NHS number.
func (s *server) eraseAgain(ctx context.Context, n fhir.Number) error {
	subject := record.Subject(n)
	erased, err := isErased(ctx, s.env.Store, n)
	if err == nil && !erased {
		ctx, err = s.env.Server.AuditWrite(ctx, "EraseAgain", operator(), []record.Subject{subject})
	}
	if err == nil {
		err = s.freeAbandonedLock(ctx, subject)
	}
	if err == nil {
		err = s.env.Store.Update(ctx, subject, s.withdrawUnlocked)
	}
	if err != nil {
		return err
	}
	for err = errStepAgain; errors.Is(err, errStepAgain); {
		err = s.deleteSome(ctx, s.env.Store, n)
	}
	return err
}

// freeAbandonedLock frees a lock whose operation has ended. A shard that was restored on its own may have one.
func (s *server) freeAbandonedLock(ctx context.Context, subject record.Subject) error {
	held, err := job.Load(ctx, s.env.Store, locks, lockKey(subject))
	if err != nil || held.State.Operation == "" {
		return err
	}
	holder, err := job.Load(ctx, s.env.Store, operations, operationKey(held.State.Operation))
	if err != nil || holder.Version != 0 && !holder.State.Finished {
		return err
	}
	held.State = lock{}
	return held.Save(ctx, s.env.Store, nil)
}

// mayBeMergedInto returns the numbers of other patients that may be merged into an erased person, each with the least
// confidentiality that it must have. If the erasure does not say, that is the person's own, as after an unmerge.
func (s *server) mayBeMergedInto(ctx context.Context, e record.Erasure) (map[fhir.Number]people.Security, error) {
	var listed []fhir.Number
	var strictest people.Security
	for _, subject := range e.Subjects {
		n, valid := fhir.ParseNumber(subject)
		if !valid {
			return nil, txn.ErrCorrupt
		}
		err := s.env.Store.View(ctx, record.Subject(n), func(r record.Reader) error {
			list, listErr := people.MergeListOf(r, n)
			security, securityErr := securityBefore(r, n, e.Time)
			listed = append(listed, list.Numbers...)
			strictest = strictest.Stricter(security)
			return cmp.Or(listErr, securityErr)
		})
		if err != nil {
			return nil, err
		}
	}
	others := map[fhir.Number]people.Security{}
	for _, n := range listed {
		if !slices.Contains(e.Subjects, string(n)) {
			others[n] = strictest
		}
	}
	for subject, code := range e.Separated {
		n, valid := fhir.ParseNumber(subject)
		if !valid || len(code) != 1 {
			return nil, txn.ErrCorrupt
		}
		others[n] = people.Security(code[0])
	}
	return others, nil
}

// securityBefore returns a Patient's confidentiality before its erasure. A later version has that of the tombstone,
// which a restore reapplies like any restriction.
func securityBefore(r record.Reader, n fhir.Number, erased time.Time) (people.Security, error) {
	for rec, err := range r.History(people.Key(n)) {
		if err != nil {
			return 0, err
		}
		if rec.Time < erased.UnixMicro() {
			standing, err := people.AccessStatusOf(rec)
			return standing.Security, err
		}
	}
	return 0, nil
}

// separate unmerges n if it is merged into one of an erasure's numbers.
func (s *server) separate(ctx context.Context, n fhir.Number, security people.Security, e record.Erasure) error {
	subject := record.Subject(n)
	var h people.Holder
	err := s.env.Store.View(ctx, subject, func(r record.Reader) (err error) {
		h, err = people.HolderOf(r, n)
		return err
	})
	if err != nil || !slices.Contains(e.Subjects, string(h.Into)) {
		return err
	}
	if err := s.freeAbandonedLock(ctx, subject); err != nil {
		return err
	}
	survivor, err := readUnder(ctx, s.env.Store, h.Into)
	if err != nil {
		return err
	}
	ctx, err = s.env.Server.AuditWrite(ctx, "UnmergeAgain "+e.ID, operator(), []record.Subject{subject})
	if err != nil {
		return err
	}
	now := s.env.Now()
	return s.env.Store.Update(ctx, subject, func(tx *txn.Tx) error {
		if err := cmp.Or(requireAsPlanned(tx, h.Into), touchFreeLock(tx)); err != nil {
			return err
		}
		people.Decision{Kind: people.DecidedUnmerge, Other: h.Into}.Put(tx)
		return s.Patients.Unmerge(tx, nil, security, survivor.version, now)
	})
}
