package pointers

import (
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Deletion deletes a pointer. It is a Procedure.
//
// It begins where the alias is, under the request's id: a retry finds there that the
// alias is gone because of itself. A pointer whose alias is in the same slot goes
// with it in one mutation; any other goes first, and its alias after it.
type Deletion struct {
	ending
	id      ID
	request record.RequestID
	// found is the alias; looked says that it was read and that the pointer is elsewhere.
	found  alias.Alias
	looked bool
	// gone is the pointer that was deleted, absent when there was none.
	gone   stored
	absent bool
}

// NewDeletion returns the procedure that deletes the pointer of that id. Whose it is
// has been looked at: ProducerPath. The request is zero where the client cannot be
// told from others.
func NewDeletion(id ID, request record.RequestID) *Deletion {
	return &Deletion{id: id, request: request}
}

// Next implements Procedure.
func (d *Deletion) Next(now time.Time) (Step, bool) {
	switch {
	case d.done:
		return d.after.Next(now)
	case d.looked:
		return Step{Subject: d.found.Person, Request: d.request, Func: d.delete}, true
	}
	return Step{Subject: AliasSubject(d.id), Request: d.request, Func: d.look}, true
}

// look reads the alias, and deletes it with its pointer where both are in one shard.
func (d *Deletion) look(tx *txn.Tx) (err error) {
	var found bool
	d.found, found, err = alias.Locate(tx, d.id.name())
	switch {
	case err != nil:
		return err
	case !found:
		return notFound()
	case !d.id.name().AtHome(d.found.Person):
		return nil
	}
	return d.delete(tx)
}

// delete decides the deletion; the outcome is kept with the subject. A pointer that is
// not there ends it too, but what promised it is put in order first: see Heard.
func (d *Deletion) delete(tx *txn.Tx) (err error) {
	var found bool
	d.gone, found, err = load(tx, d.found.Person, d.id)
	if d.absent = err == nil && !found; err != nil || d.absent {
		return err
	}
	tx.SetOutcome(d.request, d.outcome())
	return remove(tx, d.gone)
}

// outcome is what is kept of the request.
func (d *Deletion) outcome() record.Outcome { return outcome(deleted, d.found.Person, d.id) }

// Heard implements Procedure.
func (d *Deletion) Heard(replay *record.Outcome, err error) {
	atHome := d.found.Person != "" && d.id.name().AtHome(d.found.Person)
	switch {
	case d.done:
		d.after.Heard(replay, err)
	case replay != nil:
		d.end(replayed(replay))
		if d.looked {
			// Its alias may have been left behind, or be another's that has its pointer.
			d.after.Add(alias.NewAbandonment(d.id.name(), d.found, exists).Remembering(d.request, d.outcome()))
		}
	case err != nil:
		d.end(deleted.answer(d.id), err)
	case d.absent:
		// A half-made id: refused and forgotten, unless its pointer may still come.
		d.end(deleted.answer(d.id), notFound())
		d.after.Add(alias.NewAbandonment(d.id.name(), d.found, exists))
	case d.looked || atHome:
		d.end(deleted.answer(d.id), nil)
		if !atHome {
			d.after.Add(alias.NewForgetting(d.id.name(), d.gone.alias()).Remembering(d.request, d.outcome()))
		}
	default:
		d.looked = true
	}
}
