package preferences

import (
	"fmt"
	"io"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ID is the ID of a Consent, a lower-case UUID.
type ID string

// idPrefix starts the subject of the record that maps an ID to its patient.
const idPrefix = "consent/"

// ParseID parses an ID in either case. It returns the 404 error for a malformed one.
func ParseID(s string) (ID, error) {
	if !fhir.IsUUID(s) {
		return "", notFound()
	}
	return ID(strings.ToLower(s)), nil
}

// Subject returns a subject in the same slot as the ID's patient.
func (id ID) Subject() record.Subject { return record.Subject(idPrefix + string(id)) }

// NewID returns a random ID that hashes to the patient's slot, so that a request by ID reaches the right shard.
func NewID(random io.Reader, person record.Subject) (ID, error) {
	name, err := alias.NewIDInSlot(random, strings.TrimSuffix(idPrefix, "/"), "", person)
	return ID(name.ID), err
}

func consentKey(person record.Subject) record.Key {
	return record.Key{Subject: person, Table: record.Preferences}
}

func (id ID) key() record.Key { return record.Key{Subject: id.Subject(), Table: record.PreferenceIDs} }

// attributes encodes the stored attributes: the first letter of the status, then the ID.
func attributes(optedOut bool, id ID) []byte {
	status := statusSharing
	if optedOut {
		status = statusOptedOut
	}
	return append([]byte{status[0]}, id...)
}

func attributesOf(rec record.Record) (optedOut bool, id ID, err error) {
	if len(rec.Attributes) < 2 {
		return false, "", txn.ErrCorrupt
	}
	return rec.Attributes[0] == statusOptedOut[0], ID(rec.Attributes[1:]), nil
}

// OptedOut reports whether there is an opt-out under an NHS number. It does not follow merges. An erased number counts
// as opted out, because the erasure has deleted the person's choice, and others may still hold their data.
func OptedOut(r record.Reader, person fhir.Number) (bool, error) {
	if erased, err := people.IsErased(r, person); erased || err != nil {
		return erased, err
	}
	rec, found, err := r.Get(consentKey(record.Subject(person)))
	if err != nil || !found {
		return false, err
	}
	optedOut, _, err := attributesOf(rec)
	return optedOut, err
}

// locate returns the Consent with the given ID. r must be a view of the shard of ID.Subject.
func locate(r record.Reader, id ID) (record.Record, error) {
	owner, found, err := r.Get(id.key())
	if err != nil {
		return record.Record{}, err
	}
	if !found {
		return record.Record{}, notFound()
	}
	rec, found, err := r.Get(consentKey(record.Subject(owner.Body)))
	if err == nil && !found {
		err = notFound()
	}
	return rec, err
}

// stored returns the resource as it is stored and served, with the server's id and meta first.
func (f form) stored(id ID, version uint64, now time.Time) []byte {
	resource := f.resource.Clone() // the transaction may run again
	resource.Delete("id")
	meta := resource.Get("meta")
	if meta == nil || meta.Kind != fhir.KindObject {
		meta = fhir.NewObject()
	}
	meta.Set("versionId", fhir.NewString(fmt.Sprint(version)))
	meta.Set("lastUpdated", fhir.NewString(now.UTC().Format("2006-01-02T15:04:05.000+00:00")))
	resource.Delete("meta")
	resource.Delete("resourceType")
	resource.SetFirst("meta", meta)
	resource.SetFirst("id", fhir.NewString(string(id)))
	resource.SetFirst("resourceType", fhir.NewString("Consent"))
	return resource.JSON()
}
