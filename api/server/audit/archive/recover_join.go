package archive

import (
	"slices"

	"vertebra/api/server/audit"
	"vertebra/storage/record"
)

// mention is a change's number with one of its patients, or with none. The patient matters because the entries of a
// batch share a number, and only some of them may have been shipped.
type mention struct {
	change  uint64
	patient record.Subject
	// application and request stand in for the number, which no change has until an upgrade from 0.10 is finalised.
	application, request string
}

func mentionOf(e *audit.Entry, patient record.Subject) mention {
	if e.Change == 0 {
		return mention{patient: patient, application: e.Application, request: e.Request}
	}
	return mention{change: e.Change, patient: patient}
}

// loggedChanges joins receipts to entries. It holds the time of the last entry with each mention.
type loggedChanges map[mention]int64

// add records that an entry exists.
func (l loggedChanges) add(e *audit.Entry) {
	for _, patient := range append([]record.Subject{""}, e.Subjects...) {
		m := mentionOf(e, patient)
		l[m] = max(l[m], e.Time)
	}
}

// has reports whether a receipt's change has an entry that names the patient, or any entry if that is empty.
func (l loggedChanges) has(receipt *audit.Entry, patient record.Subject) bool {
	last, found := l[mentionOf(receipt, patient)]
	if receipt.Change == 0 { // an earlier entry belongs to an earlier request
		return last >= receipt.Time
	}
	return found
}

// missing returns one entry for each change that has receipts but no entry, and adds them to l. A change has a receipt
// in each shard that it wrote, and its entry names the patients of all of them.
func (l loggedChanges) missing(receipts []audit.Entry) (entries []audit.Entry) {
	places := map[uint64]int{} // the index of each number's entry
	for _, e := range receipts {
		isLogged := l.has(&e, "")
		e.Subjects = slices.DeleteFunc(e.Subjects, func(patient record.Subject) bool { return l.has(&e, patient) })
		if isLogged && len(e.Subjects) == 0 {
			continue
		}
		l.add(&e)
		if at, found := places[e.Change]; found && e.Change != 0 {
			entries[at].Subjects = append(entries[at].Subjects, e.Subjects...)
			continue
		}
		places[e.Change] = len(entries)
		entries = append(entries, e)
	}
	return entries
}
