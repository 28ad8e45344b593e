package pointers

import (
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/storage/record"
)

// AliasSubject returns the subject of an ID's alias.
func AliasSubject(id ID) record.Subject { return id.name().Subject() }

// ProducerPath parses the ID in a producer's request path. It rejects another organisation's ID, whether or not the
// pointer exists.
func ProducerPath(path, verb string, q Requester) (ID, error) {
	id, err := pathID(path)
	if err == nil && id.Producer() != q.Organisation() {
		err = notPermitted("The requested DocumentReference cannot be " + verb + " because it belongs to another organisation")
	}
	return id, err
}

// ConsumerPath parses the ID in a consumer's request path.
func ConsumerPath(path string) (ID, error) { return pathID(path) }

// Locate returns the patient that an ID's alias leads to, or a 404 error. r must be a view of AliasSubject. The pointer
// itself may be absent; see alias.Locate.
func Locate(r record.Reader, id ID) (record.Subject, error) {
	a, found, err := alias.Locate(r, id.name())
	if err == nil && !found {
		err = notFound()
	}
	return a.Person, err
}

// repair returns the procedure that removes an alias without a pointer. It reports false if there is no alias, or if
// its pointer may still be created. r must be a view of AliasSubject.
//
// A read need not wait for such a pointer, because its creation has not been acknowledged.
func repair(r record.Reader, id ID, now time.Time) (alias.Procedure, bool) {
	a, found, err := alias.Locate(r, id.name())
	if err != nil || !found || a.Until.After(now) {
		return nil, false
	}
	return alias.NewAbandonment(id.name(), a, exists), true
}

// ReadOwn returns a pointer to its producer.
func ReadOwn(r record.Reader, person record.Subject, id ID) (fhir.Response, error) {
	p, found, err := load(r, person, id)
	switch {
	case err != nil:
		return fhir.Response{}, err
	case !found:
		return fhir.Response{}, notFound()
	}
	return fhir.Response{Status: 200, Body: p.record.Body}, nil
}

// ReadAny returns any organisation's pointer to a consumer that is permitted its type.
func ReadAny(r record.Reader, person record.Subject, id ID, q Requester) (fhir.Response, error) {
	p, found, err := load(r, person, id)
	switch {
	case err != nil:
		return fhir.Response{}, err
	case !found:
		return fhir.Response{}, notFound()
	case !q.allowsType(p.kind):
		return fhir.Response{}, reject(403, "forbidden", CodeAccessDenied,
			"The requested DocumentReference is not of a type that this organisation is allowed to access").
			needsGrant(q, "the pointer's type")
	}
	return fhir.Response{Status: 200, Body: p.record.Body}, nil
}
