package alias

import (
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// OldExists converts a function that adds its own preconditions.
func OldExists(f func(record.Reader, Name, record.Subject, *record.Mutation) (bool, error)) Exists {
	return func(tx *txn.Tx, n Name, s record.Subject) (bool, error) { return f(tx.Untracked(), n, s, tx.Pending()) }
}

// OldMake converts a function that builds its own mutation.
func OldMake(f func(record.Reader, Name, Attempt) (record.Mutation, error)) func(*txn.Tx, Name, Attempt) error {
	return func(tx *txn.Tx, n Name, a Attempt) error { return tx.OldMerge(f(tx.Untracked(), n, a)) }
}

// OldAdd is Add for a mutation.
func OldAdd(r record.Reader, m *record.Mutation, n Name, s record.Subject) error {
	return txn.OldExtend(r, m, func(tx *txn.Tx) error { return Add(tx, n, s) })
}

// OldRemove is Remove for a mutation.
func OldRemove(r record.Reader, m *record.Mutation, n Name, gone Attempt) error {
	return txn.OldExtend(r, m, func(tx *txn.Tx) error { return Remove(tx, n, gone) })
}

// OldRedirect is Redirect for a mutation.
func OldRedirect(r record.Reader, m *record.Mutation, n Name, to Alias) error {
	return txn.OldExtend(r, m, func(tx *txn.Tx) error { Redirect(tx, n, to); return nil })
}
