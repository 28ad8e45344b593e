package pointers

import (
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Deletion is the Procedure that deletes a pointer.
//
// It starts in the alias's shard and stores its outcome there, so that a retry is recognised after the alias is gone.
// If the pointer and its alias share a slot, one transaction deletes both. Otherwise the pointer is deleted first.
type Deletion struct {
	procedureResult
	id      ID
	request record.RequestID
	// found is the alias. looked is set once it has been read and the pointer is in another slot.
	found  alias.Alias
	looked bool
	// gone is the deleted pointer. absent is set if there was none.
	gone   storedPointer
	absent bool
}

// NewDeletion returns the procedure that deletes a pointer. The caller must have checked ownership with ProducerPath. A
// zero request disables deduplication.
func NewDeletion(id ID, request record.RequestID) *Deletion {
	return &Deletion{id: id, request: request}
}

// Next implements Procedure.
func (d *Deletion) Next(now time.Time) (Step, bool) {
	switch {
	case d.done:
		return d.cleanup.Next(now)
	case d.looked:
		return Step{Subject: d.found.Person, Request: d.request, Func: d.delete}, true
	}
	return Step{Subject: AliasSubject(d.id), Request: d.request, Func: d.locate}, true
}

// locate reads the alias. If the pointer is in the same slot, it deletes both.
func (d *Deletion) locate(tx *txn.Tx) (err error) {
	var found bool
	d.found, found, err = alias.Locate(tx, d.id.name())
	switch {
	case err != nil:
		return err
	case !found:
		return notFound()
	case !d.id.name().InSlotOf(d.found.Person):
		return nil
	}
	return d.delete(tx)
}

// delete deletes the pointer and stores the outcome. If the pointer is absent, the dangling alias is removed later.
func (d *Deletion) delete(tx *txn.Tx) (err error) {
	var found bool
	d.gone, found, err = load(tx, d.found.Person, d.id)
	if d.absent = err == nil && !found; err != nil || d.absent {
		return err
	}
	tx.SetOutcome(d.request, d.outcome())
	d.gone.leaveReceipt(tx)
	return withdraw(tx, d.gone)
}

func (d *Deletion) outcome() record.Outcome { return outcome(deleted, d.found.Person, d.id) }

// OnResult implements Procedure.
func (d *Deletion) OnResult(replay *record.Outcome, err error) {
	atHome := d.found.Person != "" && d.id.name().InSlotOf(d.found.Person)
	switch {
	case d.done:
		d.cleanup.OnResult(replay, err)
	case replay != nil:
		d.end(replayed(replay))
		if d.looked {
			// The first request may have left its alias behind. An alias that has a pointer is kept.
			d.cleanup.Add(alias.NewAbandonment(d.id.name(), d.found, exists).WithOutcome(d.request, d.outcome()))
		}
	case err != nil:
		d.end(deleted.response(d.id), err)
	case d.absent:
		// Remove the dangling alias, unless its pointer may still be created.
		d.end(deleted.response(d.id), notFound())
		d.cleanup.Add(alias.NewAbandonment(d.id.name(), d.found, exists))
	case d.looked || atHome:
		d.end(deleted.response(d.id), nil)
		if !atHome {
			d.cleanup.Add(alias.NewRemoval(d.id.name(), d.gone.alias()).WithOutcome(d.request, d.outcome()))
		}
	default:
		d.looked = true
	}
}
