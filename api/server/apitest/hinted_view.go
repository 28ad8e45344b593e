package apitest

import (
	"errors"
	"iter"
	"slices"

	"vertebra/storage/record"
)

// errOtherSubject is the error for a read that a hint has ruled out.
var errOtherSubject = errors.New("apitest: a view that was opened under a prefetch hint reads another subject")

// hintedView is a view that reads only its own subject, and the slots that Covers has vouched for.
type hintedView struct {
	*view
	subject record.Subject
	covered []record.Slot
}

func (v *hintedView) allows(subject record.Subject) bool {
	return subject == v.subject || slices.Contains(v.covered, subject.Slot())
}

// Covers implements backend.View.
func (v *hintedView) Covers(subject record.Subject) bool {
	v.covered = append(v.covered, subject.Slot())
	return true
}

// Get implements backend.View.
func (v *hintedView) Get(key record.Key) (record.Record, bool, error) {
	if !v.allows(key.Subject) {
		return record.Record{}, false, errOtherSubject
	}
	return v.view.Get(key)
}

// Scan implements backend.View.
func (v *hintedView) Scan(subject record.Subject, table record.Table) iter.Seq2[record.Record, error] {
	return v.ScanFrom(subject, table, "")
}

// ScanFrom implements backend.View.
func (v *hintedView) ScanFrom(subject record.Subject, table record.Table, from string) iter.Seq2[record.Record, error] {
	if !v.allows(subject) {
		return yieldOtherSubject
	}
	return v.view.ScanFrom(subject, table, from)
}

// History implements backend.View.
func (v *hintedView) History(key record.Key) iter.Seq2[record.Record, error] {
	if !v.allows(key.Subject) {
		return yieldOtherSubject
	}
	return v.view.History(key)
}

func yieldOtherSubject(yield func(record.Record, error) bool) {
	yield(record.Record{}, errOtherSubject)
}
