package identity

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A restore to the time before a new identity loses the new number and its records, like any later write. The former
// numbers stay invalid for good, but lack the link that ends the operation, so the back office can repeat it.

// hideFormerIdentity is the service.Protection of the back office's notes. It reapplies only the decision that a number
// is a former identity, which does not name the new one. No other note is therefore recorded in an archive.
func (c Config) hideFormerIdentity(tx *txn.Tx, later record.Record) error {
	n := fhir.Number(later.Key.Subject)
	if later.Key != people.DecisionKey(n) {
		return nil
	}
	decision, err := txn.DecodeJSON[people.Decision](later)
	if err != nil {
		return err
	}
	if decision.Kind != people.DecidedNewIdentity {
		return nil
	}
	restored, err := people.DecisionOf(tx, n)
	if err != nil {
		return err
	}
	holder, err := people.HolderOf(tx, n)
	if err != nil {
		return err
	}
	if restored.IsFinal() || !holder.Known {
		return nil
	}
	decision.Put(tx)
	if holder.Into != "" || holder.Invalidated { // a merged number leads to the invalidated one
		return nil
	}
	return c.Patients.Invalidate(tx, time.UnixMicro(later.Time))
}

// lacksNewIdentity reports whether n is a former identity with records that have not been copied to a new one. Unless an
// operation holds its lock, a restore has lost the new one.
func lacksNewIdentity(r record.Reader, n fhir.Number) (bool, error) {
	decision, err := people.DecisionOf(r, n)
	if err != nil {
		return false, err
	}
	if decision.Kind != people.DecidedNewIdentity {
		return false, nil
	}
	carried, err := people.IsCarriedOver(r, n)
	return !carried, err
}

// requireReplaceable rejects the transaction unless its number is a valid survivor, or has lost its new identity.
func requireReplaceable(tx *txn.Tx) error {
	lacks, err := lacksNewIdentity(tx, fhir.Number(tx.Subject()))
	if err != nil {
		return err
	}
	if lacks {
		return nil
	}
	return requireAsPlanned(tx, "")
}
