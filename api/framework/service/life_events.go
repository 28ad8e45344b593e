package service

import (
	"context"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
)

// LifeEvents says what each event in a patient's life does to one kind of record. Every effect must be stated. The
// identity service detects the events, however they were written, and calls the functions for each of the patient's NHS
// numbers. It repeats a call after a crash, so all of them must be idempotent.
type LifeEvents struct {
	Merge       MergeEffect
	Unmerge     UnmergeEffect
	Death       DeathEffect
	Restriction RestrictionEffect
	NewIdentity NewIdentityEffect

	// If set, AfterUnmerge corrects what the merge caused, once it has been undone.
	AfterUnmerge func(ctx context.Context, store Store, u Unmerge) error
	// EndAtDeath implements DeathEnds. For the number under which the death is recorded, it first runs in the
	// transaction that records the death.
	EndAtDeath EndFunc
	// If set, Renominate makes the records follow a change of the patient's nominated dispensers. It runs like
	// EndAtDeath. Changes first arrive in order, but any of them may be repeated later.
	Renominate func(tx *txn.Tx, change people.NominationChange, now time.Time) (more bool, err error)
	// Carry implements NewIdentityCarries. It copies the records under one former number to c.To, and leaves a copy that
	// exists unchanged. It must pass every original to c even then, so that what was withheld is listed for review. The
	// former number accepts no more writes by then.
	Carry func(ctx context.Context, store Store, c *carry.Carrier, from fhir.Number) error
	// If set, Protect copies the choices and plans that must apply as soon as the new identity can be found. It is like
	// Carry, which must do the same work again. Its updates are few and small, and scan nothing: they commit together
	// with the new Patient.
	Protect func(ctx context.Context, store Store, c *carry.Carrier, from fhir.Number) error
	// Release replaces the notices in the copies under n with the values that the back office has approved. It is nil
	// if Carry withholds nothing.
	Release func(ctx context.Context, store Store, n fhir.Number, approved carry.Release) error
	// If set, Retire ends what is still open under a former number, after Carry. It must disclose nothing of the new
	// identity.
	Retire EndFunc
}

// EndFunc ends the open records of the transaction's subject. It must be pure and do bounded work, and reports whether
// another transaction must continue it.
type EndFunc func(tx *txn.Tx, now time.Time) (more bool, err error)

// Unmerge describes a merge that was undone.
type Unmerge struct {
	// Number was merged into From between Since and Until, and is a separate patient again.
	Number, From fhir.Number
	Since, Until time.Time
}

// MergeEffect says which records count for a patient who has several NHS numbers.
type MergeEffect uint8

// The effects of a merge.
const (
	// MergeCombines means that any of the numbers finds, changes and ends the records under all of them.
	MergeCombines MergeEffect = iota + 1
	// MergePrefersSurvivor means that the records under the surviving number stand for the patient.
	MergePrefersSurvivor
)

// UnmergeEffect says where the records that were written during a merge are once it is undone. Either way, the back
// office receives a list of them, because they may be about either patient.
type UnmergeEffect uint8

// The effects of an unmerge.
const (
	// UnmergeSeparates means that each record is with the number that it was sent for.
	UnmergeSeparates UnmergeEffect = iota + 1
	// UnmergeNeedsReview means that changes to the one record of the patient stay with the surviving number, until the
	// back office corrects them.
	UnmergeNeedsReview
)

// DeathEffect says what a death does to the records under each of the patient's numbers.
type DeathEffect uint8

// The effects of a death.
const (
	// DeathKeeps means that the records do not change.
	DeathKeeps DeathEffect = iota + 1
	// DeathEnds means that LifeEvents.EndAtDeath ends the open ones.
	DeathEnds
)

// RestrictionEffect says what a restriction does to the records.
type RestrictionEffect uint8

// The effects of a restriction.
const (
	// RestrictionRedacts means that the visibility rules of their resource types redact or withhold them.
	RestrictionRedacts RestrictionEffect = iota + 1
	// RestrictionSuspends means that they have no effect while the restriction lasts.
	RestrictionSuspends
	// RestrictionKeeps means that they apply as before, and hold nothing that a restriction hides.
	RestrictionKeeps
)

// NewIdentityEffect says whether the records follow a patient to a new identity.
type NewIdentityEffect uint8

// The effects of a new identity.
const (
	// NewIdentityCarries means that LifeEvents.Carry copies them to the new number.
	NewIdentityCarries NewIdentityEffect = iota + 1
	// NewIdentityLeaves means that they stay under the former number, and no longer have any effect.
	NewIdentityLeaves
)

// Validate returns an error if an effect is not stated, or does not agree with the functions.
func (l *LifeEvents) Validate() error {
	switch {
	case l.Merge == 0 || l.Unmerge == 0 || l.Death == 0 || l.Restriction == 0 || l.NewIdentity == 0:
		return errors.New("the effects of a merge, an unmerge, a death, a restriction and a new identity must be stated")
	case (l.Death == DeathEnds) != (l.EndAtDeath != nil):
		return errors.New("DeathEnds and EndAtDeath require each other")
	case (l.NewIdentity == NewIdentityCarries) != (l.Carry != nil):
		return errors.New("NewIdentityCarries and Carry require each other")
	case (l.Release != nil || l.Protect != nil) && l.Carry == nil:
		return errors.New("only records that are carried over can have Protect or Release")
	}
	return nil
}
