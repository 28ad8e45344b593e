package pointers

import (
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Update replaces a pointer's content. It is a Procedure: the alias says whom the
// pointer is about, then one decision is taken on that person.
type Update struct {
	ending
	draft   Draft
	request record.RequestID
	begun   time.Time
	person  record.Subject
}

// NewUpdate returns the procedure that updates a pointer as the draft says; now is
// the time of the call.
func NewUpdate(d Draft, request record.RequestID, now time.Time) *Update {
	return &Update{draft: d, request: request, begun: now}
}

// Next implements Procedure.
func (u *Update) Next(time.Time) (Step, bool) {
	switch {
	case u.done:
		return Step{}, false
	case u.person == "":
		return Step{Subject: AliasSubject(u.draft.ID), Func: u.look}, true
	}
	return Step{Subject: u.person, Request: u.request, Func: u.replace}, true
}

func (u *Update) look(tx *txn.Tx) (err error) {
	u.person, err = Locate(tx, u.draft.ID)
	return err
}

// Heard implements Procedure.
func (u *Update) Heard(replay *record.Outcome, err error) {
	switch {
	case replay != nil:
		u.end(replayed(replay))
	case err != nil:
		u.end(fhir.Answer{}, err)
	case u.answer.Status != 0:
		u.end(u.answer, nil)
	}
}

// immutable are the members that an update may not change, in the order in which
// they are looked at (contract 2.8).
var immutable = []string{"masterIdentifier", "id", "identifier", "status", "type", "subject", "custodian", "relatesTo", "author"}

// withoutText is a reference by what it refers to alone.
func withoutText(reference *fhir.Value) *fhir.Value {
	only := func(v *fhir.Value, names ...string) *fhir.Value {
		kept := fhir.NewObject()
		for _, name := range names {
			if member := v.Get(name); member != nil {
				kept.Set(name, member)
			}
		}
		return kept
	}
	bare := only(reference, "reference", "type")
	bare.Set("identifier", only(reference.Get("identifier"), "system", "value"))
	return bare
}

// replace is the rule of an update. The date stays what it was.
func (u *Update) replace(tx *txn.Tx) (err error) {
	old, found, err := load(tx, u.person, u.draft.ID)
	switch {
	case err != nil:
		return err
	case !found:
		return notFound()
	}
	document, err := fhir.ParseJSON(old.record.Body)
	if err != nil {
		return fmt.Errorf("%w: %w", txn.ErrCorrupt, err)
	}
	if subject := document.Get("subject"); fhir.Equal(withoutText(subject), u.draft.document.Get("subject")) {
		u.draft.document.Set("subject", subject) // as its producer reads it whose patient's details are concealed
	}
	for _, name := range immutable {
		if !fhir.Equal(document.Get(name), u.draft.document.Get(name)) {
			return badRequest("The field '"+name+"' is immutable and cannot be updated", name)
		}
	}
	next := u.draft.stamped(u.draft.ID, u.begun, false)
	if date := document.Get("date"); date != nil {
		next.Set("date", date)
	} else {
		next.Delete("date")
	}
	a := old.attributes
	a.category = u.draft.category
	u.answer = updated.answer(u.draft.ID)
	tx.Put(record.Write{Key: old.record.Key, Attributes: a.encode(), Body: next.JSON()})
	tx.SetOutcome(u.request, outcome(updated, u.person, u.draft.ID))
	return nil
}
