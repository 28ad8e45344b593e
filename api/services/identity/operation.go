package identity

import (
	"context"
	"encoding/json"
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

// The kinds of operation. They are persisted and must not change.
const (
	kindMerge        = "merge"
	kindUnmerge      = "unmerge"
	kindRestrict     = "restrict"
	kindInvalidate   = "invalidate"
	kindNewIdentity  = "new-identity"
	kindNotDuplicate = "not-duplicate"
	kindUnlink       = "unlink"
	kindReview       = "review"
	kindErase        = "erase"
)

// operation is the plan and the progress of one request of the back office.
type operation struct {
	Kind        string      `json:"kind"`
	By          attribution `json:"by"`
	Application string      `json:"application"`
	// Number is the NHS number under which the operation commits. Other is the target of a merge, the survivor of an
	// unmerge, or the second number of a pair.
	Number fhir.Number `json:"number"`
	Other  fhir.Number `json:"other,omitempty"`
	// Locks lists all numbers of the patients involved.
	Locks []plannedLock `json:"locks"`

	// The state on which the plan depends: the number that Number is merged into, whether its patient is dead, and the
	// version of its list of merged numbers.
	Into        fhir.Number `json:"into,omitempty"`
	Dead        bool        `json:"dead,omitempty"`
	ListVersion uint64      `json:"listVersion,omitempty"`

	Security people.Security `json:"security,omitempty"`
	// Details and OtherDetails are results of Patients.CheckDetails, for Number or its new identity, and for Other.
	Details      json.RawMessage `json:"details,omitempty"`
	OtherDetails json.RawMessage `json:"otherDetails,omitempty"`
	// Practices lists the organisations that receive a notice.
	Practices []string  `json:"practices,omitempty"`
	Verdicts  []verdict `json:"verdicts,omitempty"`
	// Relative lists all numbers of the patient whom an unlink removes from the related persons.
	Relative []fhir.Number `json:"relative,omitempty"`
	// Cause is the kind of a new identity, Secret derives the IDs of its copies, and New is its NHS number.
	Cause  string      `json:"cause,omitempty"`
	Secret []byte      `json:"secret,omitempty"`
	New    fhir.Number `json:"new,omitempty"`
	// Erases lists the numbers that an erasure covers, each after the one that it is merged into.
	Erases []erasedNumber `json:"erases,omitempty"`

	// If set, Erasure is the erasure's public ID, and Separated is for its record.Erasure. The operation's own ID is a
	// hash from which the NHS number could be guessed. Release 0.5 stored neither.
	Erasure   string            `json:"erasure,omitempty"`
	Separated map[string]string `json:"separated,omitempty"`
	// Done names the steps that are complete.
	Done []string `json:"done,omitempty"`
	// If set, Rejection is the reason why the operation did not commit.
	Rejection *fhir.Issue `json:"rejection,omitempty"`
	Finished  bool        `json:"finished,omitempty"`
}

var operations = txn.Table[operation]{ID: record.IdentityOperations}

func operationKey(id string) record.Key { return operations.Key(record.Subject("identity/"+id), id) }

// resultNumber returns the patient that the response shows, if any.
func (op operation) resultNumber() fhir.Number {
	switch op.Kind {
	case kindMerge:
		return op.Other
	case kindUnmerge, kindRestrict:
		return op.Number
	}
	return op.New
}

const (
	// resumeAfter is how long an operation may make no progress before its task takes over.
	resumeAfter = 3 * time.Second
	// keepFinished is how long the status of an operation stays readable, and its retries are recognised.
	keepFinished = 30 * 24 * time.Hour
)

// save stores an operation, and schedules its task.
func (s *server) save(ctx context.Context, store service.Store, c *job.Checkpoint[operation]) error {
	wait := resumeAfter
	if c.State.Finished {
		wait = keepFinished
	}
	return c.Save(ctx, store, nil, record.Due(s.env.Now().Add(wait)))
}

// operationTask resumes an operation that has stalled, or deletes one that finished long ago.
func (s *server) operationTask(r record.Reader, key record.Key) (service.Job, error) {
	due, _, err := operations.Get(r, key)
	return func(ctx context.Context) service.Timer {
		if due.Finished {
			return deleteTask(nil)
		}
		// Any progress gives the operation a new version, which cancels this timer.
		_, err := s.drive(ctx, s.env.Store, key.Rest)
		return func(*txn.Tx, record.Key, time.Time) error { return err }
	}, err
}

// procedure runs one operation:
//
//  1. Lock every number of the patients involved, provided that no operation has held it since the plan was made.
//  2. Commit, in one transaction under the operation's number that checks the plan against loads, deaths and updates.
//  3. Run the remaining steps, which cannot be rejected and are retried until they succeed.
//  4. Release the locks.
//
// The operation is saved after each step. Its request and its task may run it at the same time, and either may stop or
// stall anywhere. Every write under a locked number therefore requires the lock, which also lists the steps that have
// been applied there: a step takes effect once, and never after the operation has finished.
type procedure struct {
	*server
	store service.Store
	id    string
	op    *operation
}

// step is one idempotent part of an operation. Its name is persisted.
type step struct {
	name string
	run  func(context.Context) error
}

// errStepAgain means that a step has changed the operation, and must run again once that is saved.
var errStepAgain = errors.New("identity: the step must run again")

// maxRounds limits how often one run saves an operation or finds that another run has.
const maxRounds = 1000

// drive runs an operation until it has finished or a step fails, and returns its last known stored state.
func (s *server) drive(ctx context.Context, store service.Store, id string) (stored operation, err error) {
	for range maxRounds {
		c, err := job.Load(ctx, store, operations, operationKey(id))
		if err != nil {
			return stored, err
		}
		if stored = c.State; stored.Finished || c.Version == 0 {
			return stored, nil
		}
		if err = (procedure{s, store, id, &c.State}).advance(ctx); err == nil {
			err = s.save(ctx, store, c)
		}
		if err != nil && !errors.Is(err, job.ErrSuperseded) {
			return stored, err
		}
	}
	return stored, job.ErrSuperseded
}

// advance runs the operation's next step, and records the result in p.op.
func (p procedure) advance(ctx context.Context) error {
	steps := append([]step{{stepLock, p.lockAll}}, p.steps()...)
	at := slices.IndexFunc(steps, func(s step) bool { return !slices.Contains(p.op.Done, s.name) })
	if at < 0 || p.op.Rejection != nil {
		err := p.unlockAll(ctx)
		p.op.Finished, p.op.Done = true, nil
		p.op.Secret, p.op.Details, p.op.OtherDetails, p.op.Verdicts, p.op.Relative = nil, nil, nil, nil, nil
		return err
	}
	next := steps[at]
	err := next.run(ctx)
	rejection, rejected := errors.AsType[*fhir.Issue](err)
	switch {
	case errors.Is(err, errStepAgain):
		return nil
	case rejected && next.name == stepLock:
		p.op.Rejection = rejection
		return nil
	case rejected && next.name == stepCommit:
		p.op.Rejection, err = p.abort(ctx, rejection)
	}
	if err == nil {
		p.op.Done = append(p.op.Done, next.name)
	}
	return err
}

// The steps that every operation has.
const stepLock, stepCommit = "lock", "commit"

// steps returns the steps between locking and unlocking, starting with stepCommit.
func (p procedure) steps() []step {
	switch p.op.Kind {
	case kindMerge:
		return p.mergeSteps()
	case kindUnmerge:
		return p.unmergeSteps()
	case kindRestrict:
		return p.restrictSteps()
	case kindInvalidate:
		return p.invalidateSteps()
	case kindNewIdentity:
		return p.newIdentitySteps()
	case kindNotDuplicate:
		return p.notDuplicateSteps()
	case kindUnlink:
		return p.unlinkSteps()
	case kindErase:
		return p.eraseSteps()
	}
	return p.reviewSteps()
}

// once returns a step that applies one transaction under each of some locked numbers, exactly once.
func (p procedure) once(name string, fn func(*txn.Tx, time.Time) error, numbers ...fhir.Number) step {
	return step{name, func(ctx context.Context) (err error) {
		now := p.env.Now()
		for i := 0; i < len(numbers) && err == nil; i++ {
			err = p.store.Update(ctx, record.Subject(numbers[i]), p.locked(name, func(tx *txn.Tx) error { return fn(tx, now) }))
		}
		return err
	}}
}

// settle returns the step that runs the follow-ups which the commit scheduled, so that a response of 200 includes them.
func (p procedure) settle() step {
	return step{"settle", func(ctx context.Context) error {
		subject := record.Subject(p.op.Number)
		var pending []record.Record
		err := p.store.View(ctx, subject, func(r record.Reader) error {
			for rec, err := range r.Scan(subject, followUps.ID) {
				if err != nil {
					return err
				}
				pending = append(pending, record.Record{Key: followUps.Key(subject, printable(rec.Key.Rest)), Version: rec.Version})
			}
			return nil
		})
		for i := 0; i < len(pending) && err == nil; i++ {
			if err = p.follow(ctx, p.store, pending[i].Key); err != nil {
				break
			}
			err = p.store.Update(ctx, subject, func(tx *txn.Tx) error {
				if tx.Version(pending[i].Key) == pending[i].Version {
					tx.Delete(pending[i].Key)
				}
				return nil
			})
		}
		return err
	}}
}

// decodeOptional parses JSON that this package has stored. It returns nil if there is none.
func decodeOptional(details json.RawMessage) *fhir.Value {
	v, err := fhir.ParseJSON(details)
	if err != nil {
		return nil
	}
	return v
}
