package txn

import "vertebra/storage/record"

// OldMerge adds the result of a rule that builds its own mutation.
func (tx *Tx) OldMerge(m record.Mutation, err error) error {
	for _, r := range m.Reads {
		tx.Require(r.Key, r.Version)
	}
	tx.BlindWrite(m.Writes...)
	tx.Emit(m.Events...)
	tx.mutation.Appends = append(tx.mutation.Appends, m.Appends...)
	if tx.mutation.Request.IsZero() && tx.mutation.Outcome.Status == 0 {
		tx.SetOutcome(m.Request, m.Outcome)
	}
	return err
}

// OldRule converts a rule that builds its own mutation.
func OldRule(rule func(record.Reader) (record.Mutation, error)) Func {
	if rule == nil {
		return nil
	}
	return func(tx *Tx) error { return tx.OldMerge(rule(tx.snapshot)) }
}

// OldExtend runs fn as part of a mutation that is built by hand.
func OldExtend(r record.Reader, m *record.Mutation, fn Func) (err error) {
	tx := &Tx{snapshot: r, mutation: *m}
	*m, err = tx.End(fn(tx))
	return err
}
