package preferences

import (
	"bytes"
	"crypto/sha256"
	"math"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// prefix is the service's URL prefix.
const prefix = "/national-data-opt-out/STU3"

// Creation is a validated POST /Consent.
type Creation struct{ form }

// Subject returns the patient.
func (c Creation) Subject() record.Subject { return record.Subject(c.person) }

// ParseCreate reads the body of POST /Consent.
func ParseCreate(body []byte) (Creation, error) {
	f, err := parseForm(body, true)
	return Creation{f}, err
}

// Create stores a patient's first Consent. id must come from NewID.
//
// elsewhere reports an opt-out under another of the patient's NHS numbers. To allow sharing, the client must then
// update that one. A second opt-out is accepted, because it is harmless and survives if the merge is undone.
func Create(tx *txn.Tx, c Creation, elsewhere bool, id ID, request record.RequestID, now time.Time) (fhir.Response, error) {
	if tx.Version(consentKey(c.Subject())) != 0 || elsewhere && c.Shares() {
		return fhir.Response{}, duplicate()
	}
	version, body := c.create(tx, id, now)
	tx.SetOutcome(request, record.Outcome{Status: 201, Version: version, Subject: c.Subject()})
	return newResponse(201, id, version, body), nil
}

// Update is a validated PUT /Consent/{id}.
type Update struct {
	form
	id ID
	// match is the version from If-Match, or 0.
	match uint64
	// If set, numbers lists the NHS numbers of the patient that the body names.
	numbers []fhir.Number
	// If set, hidden is the redaction of the caller's reads.
	hidden *people.Redaction
}

// Subject returns the subject of the update's transaction.
func (u Update) Subject() record.Subject { return u.id.Subject() }

// ParseUpdate parses a PUT. An ID in the body is optional, but must match the path.
func ParseUpdate(path string, ifMatch string, body []byte) (Update, error) {
	id, err := ParseID(path)
	if err != nil {
		return Update{}, err
	}
	f, err := parseForm(body, false)
	if err != nil {
		return Update{}, err
	}
	if f.id != "" && f.id != path && f.id != string(id) {
		return Update{}, invalid("The id in the body is not the one in the URL", "Consent.id")
	}
	u := Update{form: f, id: id}
	if ifMatch != "" && ifMatch != "*" {
		version, ok := fhir.ParseETag(ifMatch)
		if !ok {
			return Update{}, errorCodes.InvalidValue(ifMatch, "If-Match")
		}
		u.match = version
	}
	return u, nil
}

// Change stores a new version of an existing Consent. It never creates one.
func Change(tx *txn.Tx, u Update, request record.RequestID, now time.Time) (fhir.Response, error) {
	old, err := locate(tx, u.id)
	switch {
	case err != nil:
		return fhir.Response{}, err
	case old.Key.Subject != record.Subject(u.person) && !slices.Contains(u.numbers, fhir.Number(old.Key.Subject)):
		return fhir.Response{}, invalid("A consent record stays with its patient", "Consent.patient.reference")
	case u.match != 0 && u.match != old.Version:
		return fhir.Response{}, conflict()
	}
	if u.hidden != nil {
		stored, err := fhir.ParseJSON(old.Body)
		if err != nil {
			return fhir.Response{}, txn.ErrCorrupt
		}
		if stored.Get("status").Str() == u.resource.Get("status").Str() { // another decision inherits nothing
			u.resource = consentRule.Restore(u.hidden, stored, u.resource)
		}
	}
	version, body := u.replace(tx, old, u.id, now)
	tx.SetOutcome(request, record.Outcome{Status: 200, Version: version, Subject: old.Key.Subject})
	return newResponse(200, u.id, version, body), nil
}

// put stores the Consent as the next version of its patient's preference.
func (f form) put(tx *txn.Tx, id ID, now time.Time) (version uint64, body []byte) {
	key := consentKey(record.Subject(f.person))
	body = f.stored(id, tx.NextVersion(key, tx.Version(key)), now)
	return tx.Put(record.Write{Key: key, KeepHistory: true, Attributes: attributes(f.optedOut, id), Body: body}), body
}

// create stores the first Consent of its patient.
func (f form) create(tx *txn.Tx, id ID, now time.Time) (version uint64, body []byte) {
	tx.Require(id.key(), 0)
	tx.Put(record.Write{Key: id.key(), Body: []byte(f.person)})
	return f.put(tx, id, now)
}

// endOptOut ends the opt-out under the transaction's subject, another of the patient's NHS numbers, with a copy of the
// update. It keeps an opt-out that is newer than made, so that a retry cannot undo a later decision.
func endOptOut(tx *txn.Tx, u Update, made int64, now time.Time) error {
	old, found, err := tx.Get(consentKey(tx.Subject()))
	if err != nil || !found || old.Time > made {
		return err
	}
	optedOut, id, err := attributesOf(old)
	if err != nil || !optedOut {
		return err
	}
	u.replace(tx, old, id, now)
	return nil
}

// addOptOut stores an opt-out under the transaction's subject, unless that has one, or a decision that is newer than
// made. id is used if it has no Consent.
func addOptOut(tx *txn.Tx, u Update, id ID, made int64, now time.Time) error {
	old, found, err := tx.Get(consentKey(tx.Subject()))
	switch {
	case err != nil || old.Time > made:
		return err
	case !found:
		u.create(tx, id, now)
		return nil
	}
	optedOut, id, err := attributesOf(old)
	if err == nil && !optedOut {
		u.put(tx, id, now)
	}
	return err
}

// reapplyOptOut reapplies an opt-out that is newer than a restored backup, with its original ID and version.
func reapplyOptOut(tx *txn.Tx, later record.Record) error {
	optedOut, id, err := attributesOf(later)
	if err != nil || !optedOut {
		return err
	}
	if already, err := OptedOut(tx.Untracked(), fhir.Number(later.Key.Subject)); err != nil || already {
		return err
	}
	tx.BlindWrite(
		record.Write{Key: later.Key, Version: later.Version, KeepHistory: true, Attributes: later.Attributes, Body: later.Body},
		record.Write{Key: id.key(), Version: 1, Body: []byte(later.Key.Subject)},
	)
	return nil
}

// holdsOptOut reports whether a stored Consent opts out.
func holdsOptOut(rec record.Record) (bool, error) {
	optedOut, _, err := attributesOf(rec)
	return optedOut, err
}

// shareOptOut copies the opt-out of another of the patient's NHS numbers to the transaction's subject.
func shareOptOut(tx *txn.Tx, later record.Record) error {
	f, original, err := formOf(later)
	if err != nil {
		return err
	}
	// Every node that restores the shard must choose the same ID.
	seed := sha256.Sum256([]byte(string(original) + string(tx.Subject())))
	id, err := NewID(bytes.NewReader(seed[:]), tx.Subject())
	if err != nil {
		return err
	}
	copied := Update{form: f.forNumber(fhir.Number(tx.Subject()))}
	return addOptOut(tx, copied, id, math.MaxInt64, time.UnixMicro(later.Time))
}

// Replay returns the response to a retry, with the version that the original request wrote.
func Replay(r record.Reader, o record.Outcome) (fhir.Response, error) {
	rec, err := versionOf(r, consentKey(o.Subject), o.Version)
	if err != nil {
		return fhir.Response{}, err
	}
	_, id, err := attributesOf(rec)
	return newResponse(int(o.Status), id, rec.Version, rec.Body), err
}

func newResponse(status int, id ID, version uint64, body []byte) fhir.Response {
	a := fhir.Response{Status: status, Version: version, Body: body}
	if status == 201 {
		a.Header = map[string]string{"Location": location(id)}
	}
	return a
}

func location(id ID) string { return prefix + "/Consent/" + string(id) }
