package preferences

import (
	"cmp"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// Search is a validated GET /Consent.
type Search struct {
	// At least one of person and id is set.
	person fhir.Number
	id     ID
	// If set, under is another of the patient's NHS numbers, which is read instead.
	under fhir.Number
}

// Under returns the same search for another of the patient's NHS numbers.
func (s Search) Under(n fhir.Number) Search {
	s.under = n
	return s
}

// Subject returns the subject whose shard the search reads.
func (s Search) Subject() record.Subject {
	if s.person != "" {
		return record.Subject(s.person)
	}
	return s.id.Subject()
}

// ParseSearch parses the parameters patient and _id. It requires at least one, and rejects repeated values.
func ParseSearch(parameters map[string][]string) (Search, error) {
	patient, byPatient := parameters["patient"]
	ids, byID := parameters["_id"]
	var s Search
	switch {
	case !byPatient && !byID:
		return s, errorCodes.BadValue("The parameter 'patient' is required")
	case byPatient:
		number, absolute := strings.CutPrefix(strings.Join(patient, ","), patientBase)
		if !absolute {
			return s, errorCodes.BadValue("The parameter 'patient' must be an absolute reference, " + patientBase + "{NHS number}")
		}
		n, ok := fhir.ParseNumber(number)
		if !ok {
			return s, errorCodes.InvalidNumber()
		}
		s.person = n
	}
	if byID {
		id, err := ParseID(strings.Join(ids, ","))
		if err != nil {
			return s, errorCodes.BadValue("The parameter '_id' must be the id of a consent record")
		}
		s.id = id
	}
	return s, nil
}

// Find returns a searchset with at most one Consent.
func Find(r record.Reader, s Search, bundleID string) (fhir.Response, error) {
	rec, found, err := s.get(r)
	if err != nil {
		return fhir.Response{}, err
	}
	var records []record.Record
	if found {
		records = append(records, rec)
	}
	var by []string
	if s.person != "" {
		by = append(by, "patient="+patientBase+string(s.person))
	}
	if s.id != "" {
		by = append(by, "_id="+string(s.id))
	}
	body, err := bundle("searchset", bundleID, prefix+"/Consent?"+strings.Join(by, "&"), records)
	return fhir.Response{Status: 200, Body: body}, err
}

func (s Search) get(r record.Reader) (rec record.Record, found bool, err error) {
	if s.person == "" {
		rec, err = locate(r, s.id)
		if issue, ok := err.(*fhir.Issue); ok && issue.Status == 404 {
			return rec, false, nil
		}
		return rec, err == nil, err
	}
	rec, found, err = r.Get(consentKey(record.Subject(cmp.Or(s.under, s.person))))
	if err != nil || !found || s.id == "" {
		return rec, found, err
	}
	_, id, err := attributesOf(rec)
	return rec, id == s.id, err
}

// rank returns 2 if the search finds an opt-out, 1 if it finds another Consent, and otherwise 0.
func (s Search) rank(r record.Reader) (int, error) {
	rec, found, err := s.get(r)
	if err != nil || !found {
		return 0, err
	}
	optedOut, _, err := attributesOf(rec)
	if optedOut {
		return 2, err
	}
	return 1, err
}

// Read returns the response to GET /Consent/{id}.
func Read(r record.Reader, id ID) (fhir.Response, error) {
	rec, err := locate(r, id)
	return fhir.Response{Status: 200, Version: rec.Version, Body: rec.Body}, err
}

// ReadVersion returns the response to GET /Consent/{id}/_history/{version}.
func ReadVersion(r record.Reader, id ID, version string) (fhir.Response, error) {
	rec, err := locate(r, id)
	if err != nil {
		return fhir.Response{}, err
	}
	n, err := strconv.ParseUint(version, 10, 64)
	if err != nil {
		return fhir.Response{}, notFound()
	}
	rec, err = versionOf(r, rec.Key, n)
	return fhir.Response{Status: 200, Version: rec.Version, Body: rec.Body}, err
}

func versionOf(r record.Reader, key record.Key, version uint64) (record.Record, error) {
	for rec, err := range r.History(key) {
		if err != nil || rec.Version == version {
			return rec, err
		}
	}
	return record.Record{}, notFound()
}

// maxVersions limits a page of a history, in case a faulty client has written in a loop.
const maxVersions = 500

// History returns a page of GET /Consent/{id}/_history, newest version first. If set, before is the last version of the
// previous page. next returns the link to the versions before the given one.
func History(r record.Reader, id ID, bundleID string, before uint64,
	next func(before uint64) ([]fhir.Link, error)) (fhir.Response, error) {
	newest, err := locate(r, id)
	if err != nil {
		return fhir.Response{}, err
	}
	var versions []record.Record
	var links []fhir.Link
	for rec, err := range r.History(newest.Key) {
		if err != nil {
			return fhir.Response{}, err
		}
		if before != 0 && rec.Version >= before {
			continue
		}
		if len(versions) == maxVersions {
			if links, err = next(versions[maxVersions-1].Version); err != nil {
				return fhir.Response{}, err
			}
			break
		}
		versions = append(versions, rec)
	}
	body, err := bundle("history", bundleID, location(id)+"/_history", versions, links...)
	return fhir.Response{Status: 200, Body: body}, err
}

// bundle returns a Bundle of stored Consents.
func bundle(kind, id, self string, records []record.Record, next ...fhir.Link) ([]byte, error) {
	b := fhir.Bundle{ID: id, Type: kind, Total: len(records), Links: []fhir.Link{{Relation: "self", URL: self}}}
	b.Links = append(b.Links, next...)
	for _, rec := range records {
		_, consent, err := attributesOf(rec)
		if err != nil {
			return nil, err
		}
		b.Entries = append(b.Entries, fhir.Entry{FullURL: location(consent), Resource: rec.Body})
	}
	return b.JSON(), nil
}
