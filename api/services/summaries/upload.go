package summaries

import (
	"cmp"
	"strconv"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// Store makes an uploaded summary the current one, whatever its relatesTo names, unless its replacement has already
// arrived. elsewhere is the result of checking the permission under the patient's other NHS numbers.
//
// It checks that the patient exists, then the permission, and only then for a duplicate, so that a denied caller learns
// nothing about stored summaries.
func Store(tx *txn.Tx, u Upload, elsewhere error, request record.RequestID) (fhir.Response, error) {
	if !isRegistered(tx, u.number) {
		return fhir.Response{}, uploadNumberUnknown()
	}
	s, err := permitted(tx, u.number)
	if err := cmp.Or(err, elsewhere); err != nil {
		return fhir.Response{}, err
	}
	if tx.Version(eventKey(u.number, u.id)) != 0 {
		return fhir.Response{}, DuplicateEvent(u.id, u.number)
	}
	version, err := u.put(tx, s, nil)
	return accepted(tx, request, version), err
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
	var made []byte
	if !u.made.IsZero() {
		made = strconv.AppendInt(nil, u.made.UnixMicro(), 10)
	}
	version, err := u.put(tx, s, made)
	return accepted(tx, record.RequestID{}, version), err
}

// replacedAt returns when a summary was replaced, in Unix microseconds, or 0 if that is unknown. It is the timestamp of
// the replacement, but no later than its arrival.
func replacedAt(r record.Reader, n fhir.Number, id string) (int64, error) {
	mark, _, err := r.Get(replacedKey(n, id))
	made, _ := strconv.ParseInt(string(mark.Body), 10, 64) // 0 without a marker
	return min(made, mark.Time), err
}

func replacedKey(n fhir.Number, id string) record.Key { return eventKey(n, id+"/replaced") }

// put stores a new summary, and returns the version of the current one. marker is the body of its event record. If the
// summary's replacement has already arrived, the event record holds the summary instead, and the current one stays.
func (u Upload) put(tx *txn.Tx, s state, marker []byte) (version uint64, err error) {
	made, late := u.made.UnixMicro(), false
	for _, id := range [...]string{u.id, u.composition} {
		at, err := replacedAt(tx, u.number, id)
		if err != nil {
			return 0, err
		}
		late = late || !u.made.IsZero() && made < at
	}
	if u.replaces != "" {
		at, err := replacedAt(tx, u.number, u.replaces)
		if err != nil {
			return 0, err
		}
		if made > at {
			tx.Put(record.Write{Key: replacedKey(u.number, u.replaces), Body: strconv.AppendInt(nil, made, 10)})
		}
	}
	if late {
		tx.Put(record.Write{Key: eventKey(u.number, u.id), Body: u.body})
		return tx.Version(summaryKey(u.number)), nil
	}
	s.Current, s.Patient, s.Others = u.id, u.patient, nil
	states.Put(tx, stateKey(u.number), s)
	version = tx.Put(record.Write{Key: summaryKey(u.number), KeepHistory: true, Body: u.body})
	tx.Put(record.Write{Key: eventKey(u.number, u.id), Attributes: []byte(u.uploader), Body: marker})
	return version, nil
}
