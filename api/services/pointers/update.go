package pointers

import (
	"fmt"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/fact"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Update is the Procedure that replaces a pointer's content. It reads the alias, then updates the patient's shard.
type Update struct {
	procedureResult
	draft   Draft
	request record.RequestID
	begun   time.Time
	person  record.Subject
	// If set, hidden is the redaction of the producer's reads.
	hidden *people.Redaction
	// ignoresDate is set if the draft has another date than the stored pointer.
	ignoresDate bool
}

// NewUpdate returns the procedure that replaces a pointer with the draft.
func NewUpdate(d Draft, request record.RequestID, now time.Time) *Update {
	return &Update{draft: d, request: request, begun: now}
}

// Next implements Procedure.
func (u *Update) Next(time.Time) (Step, bool) {
	switch {
	case u.done:
		return Step{}, false
	case u.person == "":
		return Step{Subject: AliasSubject(u.draft.ID), Func: u.locate}, true
	}
	return Step{Subject: u.person, Request: u.request, Func: u.replace}, true
}

func (u *Update) locate(tx *txn.Tx) (err error) {
	u.person, err = Locate(tx, u.draft.ID)
	return err
}

// OnResult implements Procedure.
func (u *Update) OnResult(replay *record.Outcome, err error) {
	switch {
	case replay != nil:
		u.end(replayed(replay))
	case err != nil:
		u.end(fhir.Response{}, err)
	case u.resp.Status != 0:
		u.end(u.resp, nil)
	}
}

// immutable lists the fields that an update may not change, in the order in which they are checked.
var immutable = []string{"masterIdentifier", "id", "identifier", "status", "type", "subject", "custodian", "relatesTo", "author"}

// withoutText returns only the identifying fields of a reference.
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

// replace overwrites the pointer, preserving its date.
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
	draft := u.draft
	draft.document = pointerRule.Restore(u.hidden, document, draft.document)
	if subject := document.Get("subject"); fhir.Equal(withoutText(subject), draft.document.Get("subject")) {
		draft.document.Set("subject", subject) // the client sent back a redacted subject
	}
	for _, name := range immutable {
		if !fhir.Equal(document.Get(name), draft.document.Get(name)) {
			return badRequest("The field '"+name+"' is immutable and cannot be updated", name)
		}
	}
	u.ignoresDate = !fhir.Equal(document.Get("date"), draft.document.Get("date"))
	next := draft.withServerFields(draft.ID, u.begun, false)
	if date := document.Get("date"); date != nil {
		next.Set("date", date)
	} else {
		next.Delete("date")
	}
	a := old.attributes
	a.category = draft.category
	u.resp = updated.response(draft.ID)
	tx.Put(a.write(record.Write{Key: old.record.Key, Body: next.JSON()}))
	a.signal(tx, fact.PointerUpdated, old.record.Key)
	tx.SetOutcome(u.request, outcome(updated, u.person, draft.ID))
	return nil
}
