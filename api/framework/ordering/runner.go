package ordering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ErrUnfinished means that a change has been decided, but one of its steps has failed for now.
var ErrUnfinished = errors.New("ordering: the change is not finished")

// errRejected means that a step's own handler has rejected it, which no retry would change.
var errRejected = errors.New("ordering: the step is rejected")

const (
	// takeOverAfter is the time that a request has for its steps, before a task applies them too.
	takeOverAfter = 2 * time.Second
	// finishTimeout limits the time that a request spends on its steps.
	finishTimeout = 5 * time.Second
)

// order is the record under each number of a merged patient. Only an erasure deletes it, so its version never repeats.
type order struct {
	Decider fhir.Number `json:"decider,omitempty"`
	// Applied counts the steps that have been applied under this number.
	Applied uint64 `json:"applied,omitempty"`
	// Steps lists the unfinished steps of a change that was decided under this number. The record is then due.
	Steps []storedStep `json:"steps,omitempty"`
}

var orders = txn.Table[order]{ID: record.ChangeOrders}

// Key returns the key of the record that a change reads under each number, for a prefetch.Hint.
func Key(n fhir.Number) record.Key { return orders.Key(record.Subject(n), "") }

// RecordType declares the package's table.
func RecordType() service.RecordType {
	return service.InternalTables("the order of a merged patient's changes, and their unfinished steps", orders.ID).
		Kept(service.Retention{
			Period: "for ever", Why: "a step must not be applied twice", Erasure: service.ErasureDeletes,
		})
}

// Task returns the task of that table, which finishes the steps that a request has left.
func Task(env *service.Env) service.Task {
	return func(_ record.Reader, key record.Key, _ time.Time) (service.Job, error) {
		return func(ctx context.Context) service.Timer {
			// Success gives the record a new version, which cancels this timer.
			err := runner{env, env.Store}.finish(ctx, fhir.Number(key.Subject))
			return func(*txn.Tx, record.Key, time.Time) error { return err }
		}, nil
	}
}

// Settle finishes the changes that have been decided under some numbers, and makes those in progress start again. A life
// event calls it after its commit, before it examines the patient's records.
func Settle(ctx context.Context, env *service.Env, store service.Store, numbers []fhir.Number) error {
	r := runner{env, store}
	for len(numbers) > 0 {
		set, err := r.setDecider(ctx, numbers[0], "")
		if err != nil {
			return err
		}
		if set {
			numbers = numbers[1:]
		} else if err := r.finish(ctx, numbers[0]); err != nil {
			return err
		}
	}
	return nil
}

// runner runs the transactions before and after a decision. Any number of nodes may run the same ones at once.
type runner struct {
	env   *service.Env
	store service.Store
}

// setDecider names the decider under n. It does nothing and reports false if n has unfinished steps.
func (r runner) setDecider(ctx context.Context, n, decider fhir.Number) (set bool, err error) {
	err = r.store.Update(ctx, record.Subject(n), txn.Repeatable(func(tx *txn.Tx) error {
		o, _, err := orders.Get(tx, Key(n))
		set = len(o.Steps) == 0
		if set && o.Decider != decider {
			o.Decider = decider
			orders.Put(tx, Key(n), o)
		}
		return err
	}))
	return set, err
}

// finish applies the steps that are stored under n, if any, and removes them.
func (r runner) finish(ctx context.Context, n fhir.Number) error {
	var o order
	var version uint64
	err := r.store.View(ctx, record.Subject(n), func(v record.Reader) (err error) {
		o, version, err = orders.Get(v, Key(n))
		return err
	})
	if err != nil || len(o.Steps) == 0 {
		return err
	}
	for _, step := range o.Steps {
		err := r.apply(ctx, step, r.transaction(step))
		if errors.Is(err, errRejected) {
			r.env.Log.Error("abandoning a step of a merged patient's change, because its service rejects it", "step", step.Kind)
			err = r.apply(ctx, step, func(*txn.Tx) error { return nil })
		}
		if err != nil {
			return err
		}
	}
	o.Steps = nil
	return r.store.Update(ctx, record.Subject(n), txn.Repeatable(func(tx *txn.Tx) error {
		if tx.Version(Key(n)) == version {
			orders.Put(tx, Key(n), o)
		}
		return nil
	}))
}

// apply runs fn as a step, unless that step has been applied.
func (r runner) apply(ctx context.Context, step storedStep, fn txn.Func) error {
	now := r.env.Now()
	err := r.store.Update(ctx, record.Subject(step.Number), txn.Repeatable(func(tx *txn.Tx) error {
		o, _, err := orders.Get(tx, Key(step.Number))
		if err != nil || o.Applied >= step.Serial {
			return err
		}
		if closed, err := isClosed(tx, step.Number); err != nil || closed {
			return err
		}
		var timer []record.Posting
		if len(o.Steps) > 0 { // the number has been unmerged, and has a change of its own
			timer = append(timer, record.Due(now))
		}
		o.Applied = step.Serial
		orders.Put(tx, Key(step.Number), o, timer...)
		return fn(tx)
	}))
	for range people.MaxHops {
		moved, merged := errors.AsType[*people.SupersededError](err)
		if !merged {
			break
		}
		err = r.store.Update(ctx, record.Subject(moved.By), txn.Repeatable(fn))
	}
	return err
}

// isClosed reports whether a number will never accept a step: it is erased, or its records have left for a new identity.
func isClosed(tx *txn.Tx, n fhir.Number) (bool, error) {
	decision, err := people.DecisionOf(tx, n)
	if decision.Kind == people.DecidedNewIdentity {
		return people.IsCarriedOver(tx, n)
	}
	return decision.IsFinal(), err
}

// transaction returns the transaction function of a step.
func (r runner) transaction(step storedStep) txn.Func {
	handler, known := r.env.StepHandler(step.Kind)
	now := r.env.Now()
	return func(tx *txn.Tx) error {
		if !known {
			return fmt.Errorf("ordering: no service handles the step %q", step.Kind)
		}
		err := handler.Apply(tx, step.Argument, now)
		if service.Is[*fhir.Issue](err) {
			return errRejected
		}
		return err
	}
}
