package pointers

import (
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A load's file may be older than a producer's changes, which the load must not undo. Each write of a load therefore
// leaves a receipt: an empty record with the version that the load gave the pointer. Any later change leaves the
// pointer absent or with another version, whichever release makes it.

// receiptKey returns the key of a pointer's receipt. It is among the patient's fences, because it outlives the pointer
// and stops its creation. The prefix sets it apart from the fences of attempts.
func receiptKey(person record.Subject, id ID) record.Key {
	return record.Key{Subject: person, Table: record.AliasFences, Rest: "loaded/" + string(AliasSubject(id))}
}

// putReceipt records that a load has written a version of the draft's pointer.
func (d Draft) putReceipt(tx *txn.Tx, version uint64) {
	tx.Put(record.Write{Key: receiptKey(d.Person, d.ID), Version: version})
}

// leaveReceipt gives a receipt to a pointer that is being deleted, if it has none because a producer or release 0.10
// stored it. A load's file may have it all the same.
func (p storedPointer) leaveReceipt(tx *txn.Tx) {
	key := receiptKey(p.record.Key.Subject, ID(p.record.Key.Rest))
	if tx.Version(key) == 0 {
		tx.Put(record.Write{Key: key, Version: p.attempt.Version()})
	}
}

// changedByProducer reports whether anything but a load has changed the pointer since it was created or loaded.
func (p storedPointer) changedByProducer(tx *txn.Tx) bool {
	loaded := tx.Version(receiptKey(p.record.Key.Subject, ID(p.record.Key.Rest)))
	if loaded == 0 {
		return p.record.Version != p.attempt.Version()
	}
	return p.record.Version != loaded
}

// rejectRemoved returns an error if a load would create a pointer that its producer has deleted or superseded. An ID
// that is in use is left to the placement.
//
// Guard: a successor deletes the pointer with this ID, so a view that lacks the successor finds the ID in use.
func (d Draft) rejectRemoved(tx *txn.Tx) error {
	_, inUse, err := load(tx, d.Person, d.ID)
	if err != nil {
		return err
	}
	if inUse {
		return nil
	}
	if tx.Version(receiptKey(d.Person, d.ID)) != 0 {
		return changedSinceLoad()
	}
	// A supersession leaves no receipt, so without an earlier one the successor is the only evidence.
	superseded, err := d.hasSuccessor(tx.Untracked(), d.Person)
	if err != nil {
		return err
	}
	if superseded {
		return changedSinceLoad()
	}
	return nil
}

// changedSinceLoad returns the error for a line that would undo a producer's change. The loader prints its text.
func changedSinceLoad() error {
	const text = "Invalid value - the line would undo a change by the producer of the pointer"
	return reject(422, "business-rule", CodeBadRequest, text)
}
