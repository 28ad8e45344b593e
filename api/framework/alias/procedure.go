package alias

import (
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Step is one transaction of a Procedure.
type Step struct {
	Subject record.Subject
	// If Request has a stored outcome, Func does not run.
	Request record.RequestID
	Func    txn.Func
	// Wait is the delay before the step.
	Wait time.Duration
	// Prepares marks a step that changes nothing a client can see, and so needs no receipt for the audit log.
	Prepares bool
}

// Rule runs the step once and returns its mutation. It has the signature that the cluster expects.
func (s Step) Rule(r record.Reader) (record.Mutation, error) { return txn.Run(r, s.Subject, s.Func) }

// Procedure is a sequence of transactions on different subjects. The caller runs each step and reports its result. It
// may stop between any two steps; the next request for the same ID cleans up.
type Procedure interface {
	// Next returns the next step, or false when there is none.
	Next(now time.Time) (Step, bool)
	// OnResult receives the result of the last step: the outcome of an earlier request with the same ID, an error, or
	// neither.
	OnResult(replay *record.Outcome, err error)
}

// Cleanup is a list of procedures that clean up once the result is known. They may fail or never run. The zero value is
// empty.
type Cleanup struct{ rest []Procedure }

// Add appends a procedure.
func (s *Cleanup) Add(p Procedure) { s.rest = append(s.rest, p) }

// Next implements Procedure.
func (s *Cleanup) Next(now time.Time) (Step, bool) {
	for len(s.rest) > 0 {
		if step, ok := s.rest[0].Next(now); ok {
			return step, true
		}
		s.rest = s.rest[1:]
	}
	return Step{}, false
}

// OnResult implements Procedure.
func (s *Cleanup) OnResult(replay *record.Outcome, err error) {
	if len(s.rest) > 0 {
		s.rest[0].OnResult(replay, err)
	}
}

// Abandonment removes the alias of an attempt that failed or crashed. A proposal from that attempt may still be in
// flight, so it is fenced off first. The alias is kept if the record exists or the hold has not expired.
type Abandonment struct {
	name    Name
	gone    Alias
	exists  Exists
	fenced  bool
	done    bool
	request record.RequestID
	outcome record.Outcome
}

// NewAbandonment returns the procedure that abandons the attempt of an alias.
func NewAbandonment(n Name, gone Alias, exists Exists) *Abandonment {
	return &Abandonment{name: n, gone: gone, exists: exists}
}

// NewRemoval returns the procedure that removes the alias of a deleted record. That needs no fence.
func NewRemoval(n Name, gone Alias) *Abandonment {
	return &Abandonment{name: n, gone: gone, fenced: true}
}

// WithOutcome stores a request's outcome in the transaction that removes the alias, unless the request is zero. It
// returns a.
func (a *Abandonment) WithOutcome(request record.RequestID, o record.Outcome) *Abandonment {
	a.request, a.outcome = request, o
	return a
}

// Next implements Procedure.
func (a *Abandonment) Next(now time.Time) (Step, bool) {
	switch {
	case a.done:
		return Step{}, false
	case a.fenced:
		return Step{Subject: a.name.Subject(), Func: txn.Repeatable(a.removeAlias)}, true
	}
	return Step{Subject: a.gone.Person, Func: txn.Repeatable(func(tx *txn.Tx) error {
		return fence(tx, a.name, a.gone, a.exists, now)
	})}, true
}

func (a *Abandonment) removeAlias(tx *txn.Tx) error {
	if !a.request.IsZero() {
		tx.SetOutcome(a.request, a.outcome)
	}
	return Remove(tx, a.name, a.gone.Attempt)
}

// OnResult implements Procedure.
func (a *Abandonment) OnResult(_ *record.Outcome, err error) {
	a.done = a.fenced || err != nil
	a.fenced = true
}
