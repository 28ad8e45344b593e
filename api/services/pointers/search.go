package pointers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// About returns the search for all of a patient's pointers that a consumer may see.
func About(person fhir.Number, q Requester) Search {
	return Search{Person: record.Subject(person), audience: Consumer, requester: q}
}

// Found accumulates the results of a search.
type Found struct{ pointers []stored }

// Collect adds the matching pointers under one NHS number to the results. Pointers do not move when patients are
// merged, so a search calls it for each of the patient's numbers.
//
// It is a single scan that filters on the attributes, and decodes no JSON.
func (s Search) Collect(r record.Reader, under record.Subject, before Found) (Found, error) {
	found, err := s.pointers(r, under, before.pointers)
	for i := len(before.pointers); i < len(found); i++ {
		found[i].record.Body = slices.Clone(found[i].record.Body)
	}
	return Found{found}, err
}

// Answer sorts the results and returns the response. links is the cluster's base URL.
func (s Search) Answer(found Found, links string) fhir.Answer {
	slices.SortFunc(found.pointers, func(a, b stored) int {
		return cmp.Or(strings.Compare(a.category, b.category), strings.Compare(a.kind, b.kind),
			a.created.Compare(b.created), strings.Compare(a.record.Key.Rest, b.record.Key.Rest))
	})
	return fhir.Answer{Status: 200, Body: s.bundle(found.pointers, links)}
}

// maxFoundBytes limits the size of the results, because the API has no paging.
const maxFoundBytes = 256 * MaxBytes

// pointers appends the matching pointers under one number.
func (s Search) pointers(r record.Reader, under record.Subject, found []stored) ([]stored, error) {
	size := 0
	for i := range found {
		size += len(found[i].record.Body)
	}
	for rec, err := range r.Scan(under, record.Pointers) {
		if err != nil {
			return nil, err
		}
		a, err := decodeAttributes(rec.Attributes)
		if err != nil {
			return nil, err
		}
		p := stored{a, rec}
		if !s.shows(p) {
			continue
		}
		if size += len(rec.Body); size > maxFoundBytes && s.audience != Count {
			return nil, refuse(400, "too-costly", CodeInvalidParameter,
				fmt.Sprintf("The DocumentReferences found are larger than %d MB together: search for one type or custodian", maxFoundBytes>>20), paramType)
		}
		found = append(found, p)
	}
	return found, nil
}

// shows reports whether the pointer matches and the requester may see it.
func (s Search) shows(p stored) bool {
	ods, _, _ := strings.Cut(p.organisation, ".")
	switch {
	case !s.requester.may(p.kind), s.filter != "" && s.filter != p.kind:
		return false
	case s.audience == Producer:
		return p.organisation == s.requester.Organisation()
	}
	return s.custodian == "" || s.custodian == ods
}

// bundle encodes the searchset. A count has only the total, and only consumers get a self link.
func (s Search) bundle(found []stored, baseURL string) []byte {
	if s.audience == Count {
		return fhir.Bundle{Total: len(found)}.JSON()
	}
	entries := make([]fhir.Entry, 0, 32) // a constant capacity keeps this on the stack
	for i := range found {
		entries = append(entries, fhir.Entry{Resource: found[i].record.Body})
	}
	b := fhir.Bundle{Total: len(found), Entries: entries, KeepEmptyEntry: true}
	if s.audience == Consumer {
		url := baseURL + consumerPrefix + "/DocumentReference?" + paramSubject + "=" + numberSystem + "|" + string(s.Person)
		if s.custodian != "" {
			url += "&" + paramCustodian + "=" + odsSystem + "|" + s.custodian
		}
		if s.filter != "" {
			url += "&" + paramType + "=" + s.filter
		}
		b.Links = []fhir.Link{{Relation: "self", URL: url}}
	}
	return b.JSON()
}
