package events

import (
	"net/url"
	"strings"

	"vertebra/api/fhir"
	"vertebra/storage/record"
)

// PageSize is the number of subscriptions on a page.
const PageSize = 100

// ParsePageToken parses continue_from, the ID after which a page starts. It returns "" for the first page.
func ParsePageToken(values []string) (string, error) {
	if len(values) == 0 || values[0] == "" {
		return "", nil
	}
	if len(values) > 1 || !isUUID4(values[0]) {
		f := faults{}
		f.add("continue_from", "Please provide a valid continue_from")
		return "", f.err()
	}
	return strings.ToLower(values[0]), nil
}

// List handles GET /subscriptions, returning the application's subscriptions after the ID from. base is the service's
// path, and withheld reports that the application has lost the right to signals.
// Those for which isSilent is true have the status error.
func List(r record.Reader, application, from, base string, isSilent func(Subscription) bool) (fhir.Response, error) {
	page, more, err := ownedBy(r, Signals, application, from)
	if err != nil {
		return fhir.Response{}, err
	}
	path := base + "/subscriptions"
	bundle := fhir.Bundle{OmitTotal: true, KeepEmptyEntry: true}
	bundle.Links = []fhir.Link{{Relation: "self", URL: path + continued(from)}}
	if more {
		bundle.Links = append(bundle.Links, fhir.Link{Relation: "next", URL: path + continued(page[len(page)-1].ID)})
	}
	for _, s := range page {
		resource, err := s.shown(isSilent(s))
		if err != nil {
			return fhir.Response{}, err
		}
		bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: path + "/" + s.ID, Resource: resource})
	}
	return fhir.Response{Status: 200, Body: bundle.JSON()}, nil
}

func continued(from string) string {
	if from == "" {
		return ""
	}
	return "?continue_from=" + url.QueryEscape(from)
}

// ownedBy returns a page of an owner's subscriptions to signals, and whether there are more.
func ownedBy(r record.Reader, service Service, owner, from string) (page []Subscription, more bool, err error) {
	for rec, err := range r.ScanFrom(ownerSubject(service, owner), record.SubscriptionOwners, from) {
		if err != nil {
			return nil, false, err
		}
		if rec.Key.Rest <= from {
			continue
		}
		if len(page) == PageSize {
			return page, true, nil
		}
		h, found, err := find(r, rec.Key.Rest)
		if err != nil {
			return nil, false, err
		}
		if found {
			page = append(page, h.Subscription)
		}
	}
	return page, false, nil
}
