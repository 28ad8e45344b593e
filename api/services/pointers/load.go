package pointers

import (
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ParseLoad parses a pointer of a bulk load, which must have an ID. The requester is its custodian, with permission for
// all types. relatesTo is stored but not processed, because that happened in the source system.
func ParseLoad(body []byte) (Draft, Requester, error) {
	document, sent, err := parseDocument(body)
	if err != nil {
		return Draft{}, Requester{}, err
	}
	d, err := newDraft(document, sent, nil)
	if err != nil {
		return Draft{}, Requester{}, err
	}
	d.relations, d.isLoaded = nil, true
	d.yields = document.Get("status").Str() == "current"
	ods, extension, _ := strings.Cut(d.ID.Producer(), ".")
	q := Requester{Application: "load", ODS: ods, Extension: extension, Types: KnownTypes(), KeepDates: true}
	return d, q, d.authorise(q)
}

// Load is the Procedure that creates or replaces a pointer in a bulk load. An unchanged pointer is not rewritten, so a
// load can be repeated. A line is rejected if its ID belongs to another patient's pointer, or if it would undo a
// producer's change.
type Load struct {
	procedureResult
	draft     Draft
	begun     time.Time
	person    record.Subject
	placement *Placement
	// exists is set if the patient already has the pointer, and replaced if it still existed in the next step.
	exists, replaced bool
}

// NewLoad returns the procedure that loads a draft from ParseLoad. It first tries the given placement.
func NewLoad(d Draft, making *Placement, now time.Time) *Load {
	return &Load{draft: d, person: d.Person, placement: making, begun: now}
}

// Next implements Procedure.
func (l *Load) Next(now time.Time) (Step, bool) {
	switch {
	case l.done:
		return l.cleanup.Next(now)
	case l.exists:
		return Step{Subject: l.person, Func: txn.Repeatable(l.replace)}, true
	}
	return l.placement.Next(now)
}

// replace overwrites the existing pointer, unless only meta.lastUpdated would change.
func (l *Load) replace(tx *txn.Tx) (err error) {
	old, found, err := load(tx, l.person, l.draft.ID)
	l.replaced = found
	if err != nil || !found {
		return err
	}
	stored, err := fhir.ParseJSON(old.record.Body)
	if err != nil {
		return txn.ErrCorrupt
	}
	next := l.draft.withServerFields(l.draft.ID, l.begun, true)
	meta := stored.Get("meta").Get("lastUpdated")
	if l.draft.document.Get("date") == nil && stored.Get("date") != nil {
		next.Set("date", stored.Get("date"))
	}
	same := next.Clone()
	same.Get("meta").Set("lastUpdated", meta)
	if fhir.Equal(same, stored) {
		return nil
	}
	if old.changedByProducer(tx) {
		return changedSinceLoad()
	}
	a := old.attributes
	a.category, a.kind = l.draft.category, l.draft.kind
	version := tx.Put(a.write(record.Write{Key: old.record.Key, Body: next.JSON()}))
	l.draft.putReceipt(tx, version)
	return nil
}

// OnResult implements Procedure.
func (l *Load) OnResult(replay *record.Outcome, err error) {
	switch {
	case l.done:
		l.cleanup.OnResult(replay, err)
	case l.exists && err != nil:
		l.end(fhir.Response{}, err)
	case l.exists && l.replaced:
		l.end(updated.response(l.draft.ID), nil)
	case l.exists: // deleted concurrently
		l.end(fhir.Response{}, alias.ErrContended)
	default:
		l.onPlacementResult(replay, err)
	}
}

// onPlacementResult passes a step's result to the placement, and switches to replacing if the patient already has the pointer.
func (l *Load) onPlacementResult(replay *record.Outcome, err error) {
	l.placement.OnResult(replay, err)
	if !l.placement.done {
		return
	}
	if taken := l.placement.taken; taken != nil && taken.Person == l.person {
		l.exists = true
		return
	}
	l.cleanup.Add(l.placement)
	l.end(l.placement.Response())
}
