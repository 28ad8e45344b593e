package pointers

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/ignored"
	"vertebra/storage/record"
)

// searchAll returns the search for all of a patient's pointers that a consumer may see.
func searchAll(person fhir.Number, q Requester) Search {
	return Search{Person: record.Subject(person), audience: Consumer, requester: q}
}

// SearchResults accumulates the results of a search.
type SearchResults struct {
	pointers []storedPointer
	// tooLarge is set if Collect failed because of the size of the results.
	tooLarge bool
}

// Collect adds the matching pointers under one NHS number to the results. Pointers do not move when patients are
// merged, so a search calls it for each of the patient's numbers.
//
// It finds the pointers by their labels, filters on the attributes, and decodes no JSON.
func (s Search) Collect(r record.Reader, under record.Subject, before SearchResults) (SearchResults, error) {
	found, err := s.pointers(r, under, before.pointers)
	for i := len(before.pointers); i < len(found); i++ {
		found[i].record.Body = slices.Clone(found[i].record.Body)
	}
	_, rejected := errors.AsType[*RequestError](err)
	return SearchResults{found, rejected}, err
}

// Response sorts the results and returns the response. links is the cluster's base URL.
func (s Search) Response(found SearchResults, links string) fhir.Response {
	slices.SortFunc(found.pointers, func(a, b storedPointer) int {
		return cmp.Or(strings.Compare(a.category, b.category), strings.Compare(a.kind, b.kind),
			a.created.Compare(b.created), strings.Compare(a.record.Key.Rest, b.record.Key.Rest))
	})
	return ignored.Warn(fhir.Response{Status: 200, Body: s.bundle(found.pointers, links)}, s.ignored)
}

// linkEscaper escapes a client's text in the self link, where the national service leaves bars and commas as they are.
var linkEscaper = strings.NewReplacer("%", "%25", "&", "%26", "#", "%23", "+", "%2B", " ", "%20")

// maxFoundBytes limits the size of results without pages.
const maxFoundBytes = 256 * MaxBytes

// pointers appends the matching pointers under one number.
func (s Search) pointers(r record.Reader, under record.Subject, found []storedPointer) ([]storedPointer, error) {
	size := 0
	for i := range found {
		size += len(found[i].record.Body)
	}
	for rec, err := range s.wanted().scan(r, under) {
		if err != nil {
			return nil, err
		}
		a, err := decodeAttributes(rec.Attributes)
		if err != nil {
			return nil, err
		}
		p := storedPointer{a, rec}
		if !s.matches(p) {
			continue
		}
		if size += len(rec.Body); size > maxFoundBytes && !s.countOnly {
			return nil, reject(400, "too-costly", CodeInvalidParameter,
				fmt.Sprintf("The DocumentReferences found are larger than %d MB together: search for one type or custodian", maxFoundBytes>>20), paramType)
		}
		if s.reserve != nil && !s.countOnly {
			if err := s.reserve(len(rec.Body)); err != nil {
				return nil, err
			}
		}
		found = append(found, p)
	}
	return found, nil
}

// matches reports whether the pointer matches and the requester may see it.
func (s Search) matches(p storedPointer) bool {
	switch {
	case !s.requester.allowsType(p.kind), s.types != nil && !slices.Contains(s.types, p.kind), !s.allowsCategory(p.category):
		return false
	case s.audience == Producer:
		return p.organisation == s.requester.Organisation()
	}
	return s.custodian == "" || s.custodian == odsOf(p.organisation)
}

// allowsCategory reports whether the search has no categories, or has this one.
func (s Search) allowsCategory(category string) bool {
	for wanted := range strings.SplitSeq(s.categories, ",") {
		if strings.TrimSpace(wanted) == category {
			return true
		}
	}
	return s.categories == ""
}

// bundle encodes the searchset. A count has only the total, and only consumers get a self link.
func (s Search) bundle(found []storedPointer, baseURL string) []byte {
	if s.countOnly {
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
		if s.types != nil {
			url += "&" + paramType + "=" + s.typeList()
		}
		if s.categories != "" {
			url += "&" + paramCategory + "=" + linkEscaper.Replace(s.categories)
		}
		b.Links = []fhir.Link{{Relation: "self", URL: url}}
	}
	return b.JSON()
}
