package pointers

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/storage/record"
)

// AliasSubject is in whose shard Locate reads.
func AliasSubject(id ID) record.Subject { return id.name().Subject() }

// ProducerPath is the id in a producer's path, for reading or deleting. Another
// organisation's is refused whether or not there is such a pointer.
func ProducerPath(path, verb string, q Requester) (ID, error) {
	id, err := pathID(path)
	if err == nil && id.Producer() != q.Organisation() {
		err = notMine("The requested DocumentReference cannot be " + verb + " because it belongs to another organisation")
	}
	return id, err
}

// ConsumerPath is the id in a consumer's path.
func ConsumerPath(path string) (ID, error) { return pathID(path) }

// Locate returns whom the pointer of an id is about, or 404. r is a view of
// AliasSubject's shard. That the pointer is there is only known once it is read.
//
// Two views that are taken one after the other make one read: between them the
// pointer may be deleted, and another made under the id, but then there was a moment
// in between without any.
func Locate(r record.Reader, id ID) (record.Subject, error) {
	a, found, err := alias.Locate(r, id.name())
	if err == nil && !found {
		err = notFound()
	}
	return a.Person, err
}

// Repair returns what puts the id of a read in order that found an alias and no
// pointer, or false when there is nothing to: the pointer may still come, or there is no
// alias. r is a view of AliasSubject's shard.
//
// A reader does not wait for a pointer that is being made: nobody was told yet that
// there is one.
func Repair(r record.Reader, id ID, now time.Time) (alias.Procedure, bool) {
	a, found, err := alias.Locate(r, id.name())
	if err != nil || !found || a.Until.After(now) {
		return nil, false
	}
	return alias.NewAbandonment(id.name(), a, exists), true
}

// ReadOwn answers a producer with its pointer as it is stored.
func ReadOwn(r record.Reader, person record.Subject, id ID) (fhir.Answer, error) {
	p, found, err := load(r, person, id)
	switch {
	case err != nil:
		return fhir.Answer{}, err
	case !found:
		return fhir.Answer{}, notFound()
	}
	return fhir.Answer{Status: 200, Body: p.record.Body}, nil
}

// ReadAny answers a consumer with any organisation's pointer, of a type that it may
// see.
func ReadAny(r record.Reader, person record.Subject, id ID, q Requester) (fhir.Answer, error) {
	p, found, err := load(r, person, id)
	switch {
	case err != nil:
		return fhir.Answer{}, err
	case !found:
		return fhir.Answer{}, notFound()
	case !q.may(p.kind):
		return fhir.Answer{}, refuse(403, "forbidden", CodeAccessDenied,
			"The requested DocumentReference is not of a type that this organisation is allowed to access")
	}
	return fhir.Answer{Status: 200, Body: p.record.Body}, nil
}
