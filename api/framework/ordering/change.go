package ordering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ErrRestart makes Run start its attempt again. The attempt must have changed nothing.
var ErrRestart = errors.New("ordering: the change must start again")

const (
	// maxAttempts limits the attempts of one change, and minBackoff is the least unit of the delay between them.
	maxAttempts = 24
	minBackoff  = 2 * time.Millisecond
	// maxConcurrent limits the concurrent transactions of one change.
	maxConcurrent = 16
)

// Change is one attempt at a change for a patient. The service reads the patient through Each or Visit, and then calls
// Write, or Claim and Decide. It is not safe for concurrent use.
type Change struct {
	// Steps lists the writes under the patient's other numbers. The service sets it no later than in the transaction
	// function.
	Steps []Step

	call    service.Call
	runner  runner
	request record.RequestID
	// numbers holds what this attempt has read, in that order.
	numbers []number
	// decider is the number that Claim has accepted. known is the decider's record as an earlier attempt left it.
	decider, known number
	// prepared reports that the attempt has ended after step 1 or 2, and has lost no race.
	prepared bool
}

// number is the state of one of the patient's NHS numbers.
type number struct {
	order
	name    fhir.Number
	version uint64
}

// Run calls attempt until it does not return ErrRestart, and then finishes the steps of its change.
func Run(ctx context.Context, env *service.Env, c service.Call, request record.RequestID,
	attempt func(*Change) (fhir.Response, error)) (fhir.Response, error) {
	var known number
	var slowest time.Duration
	for round := range time.Duration(maxAttempts) {
		began := time.Now()
		ch := &Change{call: c, runner: runner{env, c.Store()}, request: request, known: known}
		resp, err := attempt(ch)
		if err == nil {
			return resp, ch.finish(ctx)
		}
		if !errors.Is(err, ErrRestart) {
			return resp, err
		}
		known, slowest = ch.known, max(slowest, time.Since(began), minBackoff)
		if ch.prepared {
			continue
		}
		if err := service.Pause(ctx, rand.N(min(round+1, 4)*slowest)); err != nil {
			break
		}
	}
	return fhir.Response{}, alias.ErrContended
}

// Each is like people.ViewFunc.Each, with linearizable views.
func (ch *Change) Each(ctx context.Context, n fhir.Number, visit func(record.Reader, people.Holder) error) error {
	return people.ViewFunc(ch.runner.store.View).Each(ctx, n, ch.Visit(visit))
}

// Visit wraps the function with which the service reads each of the patient's numbers, from linearizable views. If ch is
// nil, it returns visit.
func (ch *Change) Visit(visit func(record.Reader, people.Holder) error) func(record.Reader, people.Holder) error {
	if ch == nil {
		return visit
	}
	return func(r record.Reader, h people.Holder) (err error) {
		n := number{name: h.Number}
		if n.order, n.version, err = orders.Get(r, Key(h.Number)); err != nil {
			return err
		}
		ch.numbers = append(ch.numbers, n)
		return visit(r, h)
	}
}

// find returns the state of a number, or the zero value if the attempt has not read it.
func (ch *Change) find(name fhir.Number) number {
	for _, n := range ch.numbers {
		if n.name == name {
			return n
		}
	}
	return number{}
}

// Claim returns nil if the change may be decided under a number. Otherwise it prepares that and returns ErrRestart. A
// change under a number that the attempt has not read is not ordered.
func (ch *Change) Claim(ctx context.Context, under fhir.Number) error {
	verdict, numbers := ch.judgeClaim(under)
	var err error
	switch verdict {
	case claimUnordered:
		return nil
	case claimAccepted:
		ch.decider = ch.find(under)
		return nil
	case claimYields:
		ch.known = number{}
	case claimFinishes:
		ch.prepared = true
		err = ch.runner.finish(ctx, numbers[0])
	case claimPrepares:
		ch.known, ch.prepared = ch.find(under), true
		err = service.Parallel(ctx, len(numbers), maxConcurrent, func(ctx context.Context, i int) error {
			_, err := ch.runner.setDecider(ctx, numbers[i], under)
			return err
		})
	}
	if err != nil {
		return err
	}
	return ErrRestart
}

// claimVerdict says what Claim must do.
type claimVerdict int

const (
	// claimUnordered means that the attempt has not read the number.
	claimUnordered claimVerdict = iota
	// claimAccepted means that the change may be decided.
	claimAccepted
	// claimYields means that a competing change has taken a number since the last attempt, and should commit first.
	claimYields
	// claimFinishes means that the steps under a number must be applied first.
	claimFinishes
	// claimPrepares means that some numbers, or none, must name the decider, and that all must then be read again.
	claimPrepares
)

// judgeClaim returns the verdict on a claim, and the numbers that Claim must update for it. It is pure.
func (ch *Change) judgeClaim(under fhir.Number) (claimVerdict, []fhir.Number) {
	own := ch.find(under)
	if own.name == "" {
		return claimUnordered, nil
	}
	merged := len(ch.numbers) > 1
	var unclaimed []fhir.Number
	for _, n := range ch.numbers {
		if len(n.Steps) > 0 {
			return claimFinishes, []fhir.Number{n.name}
		}
		if merged && n.Decider != under {
			unclaimed = append(unclaimed, n.name)
		}
	}
	claimedBefore := ch.known.name == under
	unchanged := claimedBefore && ch.known.version == own.version
	readFirst := ch.numbers[0].name == under || unchanged
	switch {
	case unclaimed == nil && readFirst:
		return claimAccepted, nil
	case unclaimed != nil && claimedBefore:
		return claimYields, nil
	}
	return claimPrepares, unclaimed
}

// Decide runs fn in the transaction that decides the change, and stores the steps. It returns ErrRestart if another change
// has intervened since the attempt read the patient. If ch is nil, it only runs fn.
func (ch *Change) Decide(tx *txn.Tx, fn txn.Func) error {
	if ch == nil || ch.decider.name == "" {
		return fn(tx)
	}
	key := Key(ch.decider.name)
	if key.Slot() != tx.Subject().Slot() { // Call.Write has followed a merge that the attempt did not see
		return fn(tx)
	}
	if tx.Version(key) != ch.decider.version {
		ch.known = number{}
		return ErrRestart
	}
	if err := fn(tx); err != nil {
		return err
	}
	if len(ch.Steps) == 0 {
		return nil
	}
	next := ch.decider.order
	applied := map[fhir.Number]uint64{}
	for _, step := range ch.Steps {
		applied[step.number]++
		stored, err := step.encode(ch.find(step.number).Applied + applied[step.number])
		if err != nil {
			return err
		}
		next.Steps = append(next.Steps, stored)
	}
	orders.Put(tx, key, next, record.Due(ch.runner.env.Now().Add(takeOverAfter)))
	return nil
}

// Write is like service.Call.Write, for the transaction that decides the change.
func (ch *Change) Write(ctx context.Context, under fhir.Number, fn service.WriteFunc,
	replay service.ReplayFunc) (fhir.Response, error) {
	if err := ch.Claim(ctx, under); err != nil {
		return fhir.Response{}, err
	}
	return ch.call.Write(ctx, record.Subject(under), ch.request, ch.Deciding(fn), replay)
}

// Deciding returns fn wrapped in Decide.
func (ch *Change) Deciding(fn service.WriteFunc) service.WriteFunc {
	return func(tx *txn.Tx) (resp fhir.Response, err error) {
		err = ch.Decide(tx, func(tx *txn.Tx) (err error) {
			resp, err = fn(tx)
			return err
		})
		return resp, err
	}
}

// finish applies the steps of a change that has been decided. It continues if the client leaves.
func (ch *Change) finish(ctx context.Context) error {
	if len(ch.Steps) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
	defer cancel()
	decider := cmp.Or(ch.decider.name, ch.numbers[0].name) // a retry may have made no claim
	err := ch.runner.finish(ctx, decider)
	if err != nil { // the cause is not wrapped, because it may claim that nothing has changed
		return fmt.Errorf("%w: %s", ErrUnfinished, err.Error())
	}
	return nil
}
