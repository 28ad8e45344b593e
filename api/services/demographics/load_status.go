package demographics

import (
	"cmp"
	"fmt"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The reasons for rejecting a line that would undo a status. The loader prints them, so they name no patient.
const (
	undoesDecision     = "the line would undo a decision of the back office"
	undoesInvalidation = "the line would undo an invalidation without setting pds.invalidated"
	undoesRegistration = "the line would undo a registered death"
	undoesMergedDeath  = "the line would undo the death of a merged number"
)

func undoError(reason string) error {
	return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - "+reason)
}

// withStatuses returns the seed with the statuses that it does not mention, which come from the stored record old or
// from the numbers merged into it. It returns an error if the seed would undo a status that a load may not undo. It is
// idempotent, and reads nothing for a stored patient who is alive and keeps their number's status.
func (s Seed) withStatuses(tx *txn.Tx, old record.Record) (_ Seed, err error) {
	if old.Version != 0 {
		if s.status, err = s.nextStatus(tx, old); err != nil {
			return s, err
		}
	}
	if s, err = s.secure(tx, old); err != nil {
		return s, err
	}
	return s.withDeath(tx, old)
}

// nextStatus returns the status of a stored number after the load.
func (s Seed) nextStatus(tx *txn.Tx, old record.Record) (people.Status, error) {
	stored, err := people.AccessStatusOf(old)
	if err != nil {
		return s.status, err
	}
	was, next := stored.Status, s.status
	invalid := was.State == people.Invalidated
	if next.State == people.Live && (invalid && !s.statesValidity || !invalid && s.keepsMerge) {
		next = was
	}
	if next == was && !invalid {
		return next, nil
	}
	decision, err := people.DecisionOf(tx, s.number)
	into, merges := s.Merges()
	switch {
	case err != nil:
	case decision.IsFinal(), decision.Kind == people.DecidedMerge,
		decision.Kind == people.DecidedUnmerge && into == record.Subject(decision.Other):
		err = undoError(undoesDecision)
	case invalid && merges && !s.statesValidity:
		err = undoError(undoesInvalidation)
	}
	return next, err
}

// checkNotSeparated returns an error if the back office has separated n, a number in the chain of the seed's merge,
// from the seed's number. Merging them in the opposite direction would undo that too.
func (s Seed) checkNotSeparated(tx *txn.Tx, n fhir.Number) error {
	if s.byBackOffice {
		return nil
	}
	decision, err := people.DecisionOf(tx, n)
	if err == nil && decision == (people.Decision{Kind: people.DecidedUnmerge, Other: s.number}) {
		return undoError(undoesDecision)
	}
	return err
}

// withDeath returns the seed with the stored death, unless it has a death of its own or explicitly ends that one. A new
// patient inherits the death of a number that was merged into it earlier.
func (s Seed) withDeath(tx *txn.Tx, old record.Record) (Seed, error) {
	if old.Version == 0 {
		if s.mergedSecurity == nil || !s.mergedSecurity.death.isSet() || people.DeathOf(s.body(1)).Dead {
			return s, nil
		}
		return s.died(s.mergedSecurity.death)
	}
	stored := people.DeathOf(old.Body)
	if !stored.Dead {
		return s, nil
	}
	death, err := storedDeath(tx, old)
	if err != nil {
		return s, err
	}
	switch stated := people.DeathOf(s.body(1)); {
	case stated == stored: // a file that was exported since repeats an inherited death
		s.register.DeathFrom = death.from
		return s, nil
	case stated.Dead:
		return s, nil
	case !s.alive:
		return s.died(death)
	}
	if registered, err := people.HasRegisteredDeath(tx, s.number); registered || err != nil {
		return s, cmp.Or(err, undoError(undoesRegistration))
	}
	_, inherited, err := s.inheritance(tx)
	if inherited.isSet() {
		return s, undoError(undoesMergedDeath)
	}
	return s, err
}

// died returns the seed with a death.
func (s Seed) died(death recordedDeath) (Seed, error) {
	patient, err := fhir.ParseJSON(s.body(1))
	if err != nil {
		return s, fmt.Errorf("demographics: seed: %w", err)
	}
	death.set(patient, &s.register)
	s.write(patient)
	return s, nil
}
