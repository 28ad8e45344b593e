package alias

import (
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Step is one decision of a Procedure.
type Step struct {
	// Subject is in whose shard and queue the decision is taken.
	Subject record.Subject
	// Request is looked up before: where its outcome is known the rule is not run. Zero is
	// not looked up.
	Request record.RequestID
	Func    txn.Func
	// Wait is how long to wait before.
	Wait time.Duration
}

// Rule runs the step once and returns its mutation. It has the signature that the cluster expects.
func (s Step) Rule(r record.Reader) (record.Mutation, error) { return txn.Run(r, s.Subject, s.Func) }

// Procedure is what takes more than one decision, each of them in the shard of
// another subject. Whoever runs it asks for the next step, has it decided, and tells
// what came of it, until there is no next one. It may be given up between any two
// steps: what is left behind then is put in order by who uses the id next.
type Procedure interface {
	// Next returns the next step, or false when there is none.
	Next(now time.Time) (Step, bool)
	// Heard tells how the last step ended: the outcome of an earlier request with the same
	// id, or the error that deciding gave, or neither.
	Heard(replay *record.Outcome, err error)
}

// Sequel is what puts in order, after a procedure is answered, what its answer does
// not depend on. It may fail, or not be done at all. The zero Sequel is empty.
type Sequel struct{ rest []Procedure }

// Add appends a procedure.
func (s *Sequel) Add(p Procedure) { s.rest = append(s.rest, p) }

// Next implements Procedure.
func (s *Sequel) Next(now time.Time) (Step, bool) {
	for len(s.rest) > 0 {
		if step, ok := s.rest[0].Next(now); ok {
			return step, true
		}
		s.rest = s.rest[1:]
	}
	return Step{}, false
}

// Heard implements Procedure.
func (s *Sequel) Heard(replay *record.Outcome, err error) {
	if len(s.rest) > 0 {
		s.rest[0].Heard(replay, err)
	}
}

// Abandonment sees to it that an attempt makes no record, and removes its alias: one
// that gave up, or crashed and left an alias behind that leads nowhere. A proposal of
// it may still be under way, so it is refused first; while its record may still come,
// and where it has come, the alias stays.
type Abandonment struct {
	name    Name
	gone    Alias
	exists  Exists
	refused bool
	done    bool
	request record.RequestID
	outcome record.Outcome
}

// NewAbandonment returns the procedure that abandons the attempt of an alias.
func NewAbandonment(n Name, gone Alias, exists Exists) *Abandonment {
	return &Abandonment{name: n, gone: gone, exists: exists}
}

// NewForgetting is an abandonment of an attempt that has made its record, which was
// deleted: only the alias is left.
func NewForgetting(n Name, gone Alias) *Abandonment {
	return &Abandonment{name: n, gone: gone, refused: true}
}

// Remembering has the outcome of a request remembered where the alias was, in the
// decision that removes it. A zero request is not remembered. It returns a.
func (a *Abandonment) Remembering(request record.RequestID, o record.Outcome) *Abandonment {
	a.request, a.outcome = request, o
	return a
}

// Next implements Procedure.
func (a *Abandonment) Next(now time.Time) (Step, bool) {
	switch {
	case a.done:
		return Step{}, false
	case a.refused:
		return Step{Subject: a.name.Subject(), Func: a.forget}, true
	}
	return Step{Subject: a.gone.Person, Func: func(tx *txn.Tx) error {
		return refuse(tx, a.name, a.gone, a.exists, now)
	}}, true
}

func (a *Abandonment) forget(tx *txn.Tx) error {
	if !a.request.IsZero() {
		tx.SetOutcome(a.request, a.outcome)
	}
	return Remove(tx, a.name, a.gone.Attempt)
}

// Heard implements Procedure.
func (a *Abandonment) Heard(_ *record.Outcome, err error) {
	a.done = a.refused || err != nil
	a.refused = true
}
