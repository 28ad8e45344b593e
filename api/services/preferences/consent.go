package preferences

import (
	"fmt"
	"io"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ID is the id of a person's preference: a UUID, as any case.
type ID string

// idPrefix begins the subject of an id's alias.
const idPrefix = "consent/"

// ParseID reads an id; what is none is no preference's.
func ParseID(s string) (ID, error) {
	if !fhir.IsUUID(s) {
		return "", Unknown()
	}
	return ID(strings.ToLower(s)), nil
}

// Subject is in whose shard the preference of the id is.
func (id ID) Subject() record.Subject { return record.Subject(idPrefix + string(id)) }

// NewID draws an id whose slot is the person's, so that it routes by itself, and
// gives away nothing (DESIGN, Records found by another id): 4,096 draws on average.
func NewID(random io.Reader, person record.Subject) (ID, error) {
	name, err := alias.DrawAtHome(random, strings.TrimSuffix(idPrefix, "/"), "", person)
	return ID(name.ID), err
}

// The record of a person's preference, and what leads from its id to it: both in the
// slot of the person.
func consentKey(person record.Subject) record.Key {
	return record.Key{Subject: person, Table: record.Preferences}
}

func (id ID) key() record.Key { return record.Key{Subject: id.Subject(), Table: record.PreferenceIDs} }

// The attributes of a stored preference: the status in one byte, then the id.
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

// OptedOut reports whether the person does not want data shared. Nothing recorded means
// that it may be.
func OptedOut(r record.Reader, person fhir.Number) (bool, error) {
	rec, found, err := r.Get(consentKey(record.Subject(person)))
	if err != nil || !found {
		return false, err
	}
	optedOut, _, err := attributesOf(rec)
	return optedOut, err
}

// locate returns the person's preference of an id. r is a view of ID.Subject.
func locate(r record.Reader, id ID) (record.Record, error) {
	owner, found, err := r.Get(id.key())
	if err != nil {
		return record.Record{}, err
	}
	if !found {
		return record.Record{}, Unknown()
	}
	rec, found, err := r.Get(consentKey(record.Subject(owner.Body)))
	if err == nil && !found {
		err = Unknown()
	}
	return rec, err
}

// stored is the resource as it is kept and answered: what was sent, with the id and the
// version of the server in front.
func (f form) stored(id ID, version uint64, now time.Time) []byte {
	resource := f.resource.Clone() // a rule may be run again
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
