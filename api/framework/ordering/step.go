package ordering

import (
	"encoding/json"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// Step is a write that follows from a decision, under another of the patient's NHS numbers.
type Step struct {
	kind     string
	number   fhir.Number
	argument any
}

// Kind names a kind of step, whose argument is stored as JSON. The name is persisted and must not change.
type Kind[T any] string

// Under returns a step for one of the numbers that the change has read, other than the one under which it is decided.
func (k Kind[T]) Under(n fhir.Number, argument T) Step { return Step{string(k), n, argument} }

// Handler returns the kind's entry for service.Hooks.Steps. apply must be pure. An error postpones the step and the
// patient's later changes, except that a *fhir.Issue abandons the step. After a *people.SupersededError, apply runs at
// least once more, under the surviving number.
func (k Kind[T]) Handler(apply func(tx *txn.Tx, argument T, now time.Time) error) service.StepHandler {
	return service.StepHandler{Kind: string(k), Apply: func(tx *txn.Tx, encoded []byte, now time.Time) error {
		var argument T
		if json.Unmarshal(encoded, &argument) != nil {
			return errRejected
		}
		return apply(tx, argument, now)
	}}
}

// storedStep is a step that waits in its decider's record.
type storedStep struct {
	Kind     string          `json:"kind"`
	Number   fhir.Number     `json:"number"`
	Argument json.RawMessage `json:"argument"`
	// Serial is the value of order.Applied under Number once the step has been applied.
	Serial uint64 `json:"serial"`
}

func (s Step) encode(serial uint64) (storedStep, error) {
	argument, err := json.Marshal(s.argument)
	return storedStep{s.kind, s.number, argument, serial}, err
}
