package summaries

import (
	"cmp"
	"slices"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// OtherNumbers is what an upload must know about the patient's other NHS numbers, which may be in other shards.
type OtherNumbers struct {
	// denial is the error to return if permission is withheld under one of them.
	denial error
	// newest is the newest of their summaries, and place is its place in the order. Both are zero if there is none.
	newest Latest
	place  lineage
}

// Add reads the permission and the current summary under one of the numbers.
func (o *OtherNumbers) Add(r record.Reader, n fhir.Number) error {
	found, err := ReadLatest(r, n)
	if err != nil || found.Current == "" || !found.Newer(o.newest) {
		return err
	}
	o.newest = found
	o.place, err = found.lineage(r)
	return err
}

// Store stores an uploaded summary, and makes it the current one unless it is late. See order.go.
//
// It checks that the patient exists, then the permission, and only then for a duplicate, so that a denied caller learns
// nothing about stored summaries.
func Store(tx *txn.Tx, u Upload, others OtherNumbers, request record.RequestID) (fhir.Response, error) {
	if !isRegistered(tx, u.number) {
		return fhir.Response{}, uploadNumberUnknown()
	}
	s, err := permitted(tx, u.number)
	if err := cmp.Or(err, others.denial); err != nil {
		return fhir.Response{}, err
	}
	if tx.Version(eventKey(u.number, u.id)) != 0 {
		return fhir.Response{}, DuplicateEvent(u.id, u.number)
	}
	version, err := u.put(tx, s, others, false)
	resp := accepted(tx, request, version)
	if !slices.ContainsFunc(tx.Pending().Writes, func(w record.Write) bool { return w.Key == summaryKey(u.number) }) {
		resp = validate.Warn(resp, validate.NotStored("a later summary stays current"))
	}
	return resp, err
}

// Load stores a summary for an operator, and responds with 201. For a known summary it responds with 200 and writes
// nothing, so a load can be restarted.
//
// It ignores the permission, because it discloses nothing. The patient need not exist, because patients are loaded
// concurrently. Loads arrive in any order, so the summary's timestamp determines which is newest after a merge.
func Load(tx *txn.Tx, u Upload) (fhir.Response, error) {
	s, _, err := states.Get(tx, stateKey(u.number))
	if err != nil || tx.Version(eventKey(u.number, u.id)) != 0 {
		return fhir.Response{Status: 200}, err
	}
	version, err := u.put(tx, s, OtherNumbers{}, true)
	return accepted(tx, record.RequestID{}, version), err
}

// put stores a new summary, and returns the version of the current one. A late summary is kept in its event record,
// and the current one stays. If byTimestamp is set, the summary ranks among those of other numbers by its timestamp
// instead of its arrival.
func (u Upload) put(tx *txn.Tx, s state, others OtherNumbers, byTimestamp bool) (version uint64, err error) {
	own, err := latestOf(tx.Untracked(), u.number, s) // the state guards these reads
	if err != nil {
		return 0, err
	}
	current, err := own.lineage(tx.Untracked())
	if err != nil {
		return 0, err
	}
	late := !u.displaces(current)
	if others.newest.Current != "" && others.newest.Newer(own) { // the patient's current summary is under another number
		late = late && !u.names(others.place)
		byTimestamp = !u.displaces(others.place)
	}
	replaced, err := u.isReplaced(tx)
	if err != nil {
		return 0, err
	}
	if err := u.markPredecessor(tx); err != nil {
		return 0, err
	}
	if late || replaced {
		tx.Put(record.Write{Key: eventKey(u.number, u.id), Body: u.body})
		return tx.Version(summaryKey(u.number)), nil
	}
	event := record.Write{Key: eventKey(u.number, u.id), Attributes: []byte(u.uploader)}
	if byTimestamp {
		event.Body = strconv.AppendInt(nil, u.made, 10)
	}
	s.Current, s.Patient, s.Others = u.id, u.patient, nil
	states.Put(tx, stateKey(u.number), s)
	version = tx.Put(record.Write{Key: summaryKey(u.number), KeepHistory: true, Body: u.body})
	tx.Put(event)
	return version, nil
}
