package identity

import (
	"context"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// lock reserves an NHS number for one operation. It is never deleted, so its version only grows.
type lock struct {
	// Operation is the ID of the holder, or "" if the lock is free.
	Operation string `json:"operation,omitempty"`
	// Done names the holder's steps that have been applied under the number.
	Done []string `json:"done,omitempty"`
	// If set, Rejection is the reason why the holder can no longer commit.
	Rejection *fhir.Issue `json:"rejection,omitempty"`
}

var locks = txn.Table[lock]{ID: record.IdentityNotes}

func lockKey(subject record.Subject) record.Key { return locks.Key(subject, "lock") }

// plannedLock is the version of a free lock when an operation was planned.
type plannedLock struct {
	Number  fhir.Number `json:"number"`
	Version uint64      `json:"version"`
}

// numbers returns the locked numbers, in the order in which they were planned.
func (op operation) numbers() (all []fhir.Number) {
	for _, l := range op.Locks {
		all = append(all, l.Number)
	}
	return all
}

func busy() error {
	return rest.Error(409, "conflict", "Another operation on one of these patients is in progress: try again")
}

func changed() error {
	return rest.Error(409, "conflict", "One of the records changed during the operation, which was not applied: try again")
}

// lockAll acquires the locks in the order of their numbers, so that one of two competing operations gets all of them.
func (p procedure) lockAll(ctx context.Context) error {
	for _, n := range slices.Sorted(slices.Values(p.op.numbers())) {
		planned := p.op.Locks[slices.Index(p.op.numbers(), n)]
		err := p.store.Update(ctx, record.Subject(n), func(tx *txn.Tx) error {
			l, version, err := locks.Get(tx, lockKey(tx.Subject()))
			switch {
			case err != nil || l.Operation == p.id:
				return err
			case version != planned.Version:
				return busy()
			}
			locks.Put(tx, lockKey(tx.Subject()), lock{Operation: p.id})
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// unlockAll releases the locks. It also gives a new version to one that was never acquired, so that a stalled run
// cannot acquire it later.
func (p procedure) unlockAll(ctx context.Context) error {
	all := p.op.Locks
	if p.op.New != "" {
		all = append(slices.Clone(all), plannedLock{Number: p.op.New})
	}
	for _, planned := range all {
		err := p.store.Update(ctx, record.Subject(planned.Number), func(tx *txn.Tx) error {
			l, version, err := locks.Get(tx, lockKey(tx.Subject()))
			if err == nil && (l.Operation == p.id || version == planned.Version) {
				locks.Put(tx, lockKey(tx.Subject()), lock{})
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// locked returns fn as a transaction that requires the lock on its subject. If step is set, fn takes effect only once.
// The transaction rewrites the lock whenever it changes anything, which lets it pass the fence of a former identity.
func (p procedure) locked(step string, fn txn.Func) txn.Func {
	return func(tx *txn.Tx) error {
		l, _, err := locks.Get(tx, lockKey(tx.Subject()))
		switch {
		case err != nil:
			return err
		case l.Operation != p.id:
			return job.ErrSuperseded
		case l.Rejection != nil:
			return l.Rejection
		case slices.Contains(l.Done, step):
			return nil
		}
		if err := fn(tx); err != nil {
			return err
		}
		if step != "" {
			l.Done = append(l.Done, step)
		}
		if step != "" || !tx.Pending().IsZero() {
			locks.Put(tx, lockKey(tx.Subject()), l)
		}
		return nil
	}
}

// abort stops every run of the operation from committing, and returns the rejection that stands. That is nil if another
// run has committed.
func (p procedure) abort(ctx context.Context, rejection *fhir.Issue) (stands *fhir.Issue, err error) {
	err = p.store.Update(ctx, record.Subject(p.op.Number), func(tx *txn.Tx) error {
		l, _, err := locks.Get(tx, lockKey(tx.Subject()))
		switch {
		case err != nil:
			return err
		case l.Operation != p.id:
			return job.ErrSuperseded
		case l.Rejection == nil && !slices.Contains(l.Done, stepCommit):
			l.Rejection = rejection
			locks.Put(tx, lockKey(tx.Subject()), l)
		}
		stands = l.Rejection
		return nil
	})
	return stands, err
}

// lockedStore is the store that an operation passes to other services. Its transactions under the operation's numbers
// require their locks.
type lockedStore struct {
	service.Store
	procedure procedure
}

func (p procedure) lockedStore() service.Store { return lockedStore{p.store, p} }

func (s lockedStore) guard(subject record.Subject, fn txn.Func) txn.Func {
	if n := fhir.Number(subject); n == s.procedure.op.New || slices.Contains(s.procedure.op.numbers(), n) {
		return s.procedure.locked("", fn)
	}
	return fn
}

// Update implements service.Store.
func (s lockedStore) Update(ctx context.Context, subject record.Subject, fn txn.Func) error {
	return s.Store.Update(ctx, subject, s.guard(subject, fn))
}

// UpdateOnce implements service.Store.
func (s lockedStore) UpdateOnce(ctx context.Context, subject record.Subject, request record.RequestID,
	fn txn.Func) (*record.Outcome, error) {
	return s.Store.UpdateOnce(ctx, subject, request, s.guard(subject, fn))
}

// UpdateMany implements service.Store.
func (s lockedStore) UpdateMany(ctx context.Context, updates []service.Update) error {
	guarded := make([]service.Update, len(updates))
	for i, u := range updates {
		guarded[i] = service.Update{Subject: u.Subject, Func: s.guard(u.Subject, u.Func)}
	}
	return s.Store.UpdateMany(ctx, guarded)
}
