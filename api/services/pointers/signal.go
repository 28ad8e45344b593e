package pointers

import (
	"vertebra/api/framework/fact"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// signal emits the fact of an action on the pointer with the given key and attributes.
func (a attributes) signal(tx *txn.Tx, action string, key record.Key) {
	tx.Emit(fact.Pointer{
		Action: action, ID: key.Rest, Number: string(key.Subject), Type: a.kind, Custodian: odsOf(a.organisation),
	}.Event())
}

// withdraw deletes a pointer that no other replaces, and signals that.
func withdraw(tx *txn.Tx, p storedPointer) error {
	p.signal(tx, fact.PointerDeleted, p.record.Key)
	return remove(tx, p)
}
